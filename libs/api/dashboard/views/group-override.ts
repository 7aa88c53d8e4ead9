import type { GroupOverrideDto, GroupStatusDto } from '@orchd/api';
import { maskText } from '@orchd/api/display';
import { toast } from '../components/elements.js';
import { openForm, type Field } from '../components/form.js';
import { NO_LIMIT, parseCount, parseLimit, parseRate, settingText } from '../components/limit-fields.js';
import { ApiError, call, pathOf } from '../data/api.js';
import { loadGroupOverride } from '../data/page-data.js';

/** Opens the form for the limit and the rate of a group. */
export function editOverride(queue: string, { key, override: listed }: Pick<GroupStatusDto, 'key' | 'override'>): Promise<void> {
  const name = maskText(key);
  let shown = listed;
  const store = async (override: GroupOverrideDto | null): Promise<void> => {
    const current = JSON.stringify((await loadGroupOverride(queue, key)) ?? null);
    // A repeat after a lost response finds its own values.
    if (current !== JSON.stringify(shown ?? null) && current !== JSON.stringify(override))
      throw new ApiError(409, 'conflict', 'The override has changed since this form was opened.');
    const path = `${pathOf('queues', queue)}/groups/override`;
    await (override ? call('PUT', path, { key }, override) : call('DELETE', path, { key }));
    toast(override ? `Saved the override of ${name}` : `The jobs of ${name} use their own limit and rate`);
  };
  return openForm({
    title: `Limits of ${name}`,
    text: `An override also applies to the jobs that already wait in ${queue}, and lasts until you reset it. Running jobs are not interrupted.`,
    fields: fieldsOf(shown),
    submitLabel: 'Save override',
    submit({ limit, rate }) {
      if (limit === '' && rate === '') return store(null);
      return store({ limit: limit === '' ? undefined : parseCount('limit', limit), rate: parseLimit('rate', rate, parseRate) });
    },
    alternative: listed && { label: 'Reset', submit: () => store(null) },
    async reload() {
      shown = await loadGroupOverride(queue, key);
      return fieldsOf(shown);
    },
  });
}

function fieldsOf({ limit, rate }: GroupOverrideDto = {}): Field<keyof GroupOverrideDto>[] {
  const field = (name: keyof GroupOverrideDto, label: string, value: string, hint: string) => {
    return { name, label, value, hint, placeholder: "Each job's own value" };
  };
  return [
    field('limit', 'Slots', String(limit ?? ''), 'How many jobs of the group may hold a slot at a time.'),
    field('rate', 'Rate limit', rate === undefined ? '' : settingText(rate), `Such as 10/1s or 500/1h, or ${NO_LIMIT}.`),
  ];
}

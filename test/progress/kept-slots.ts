// Checks that no more workflows with `keepSlot` are in progress than their limit allows.
import type { Job } from 'orchd';
import type { Violation, Workflow } from './fleet.js';

export class KeptSlots {
  violation: Violation | undefined;
  /** An override stops no workflow, so the highest limit that a group has had applies. */
  readonly #limits: number[];
  /** The workflows that have started, by group and priority. A job with a higher priority may take a slot that has been lent. */
  readonly #started = new Map<string, Set<string>>();

  constructor(
    limits: readonly number[],
    private readonly read: (id: string) => Promise<Job | null>,
  ) {
    this.#limits = [...limits];
  }

  onOverride(group: number, limit = 0): void {
    this.#limits[group] = Math.max(this.#limits[group]!, limit);
  }

  async onDelivery({ id, parent, payload: workflow }: Job<Workflow>): Promise<void> {
    const { group, keepSlot, priority } = workflow;
    if (group === undefined || !keepSlot || !followsGuide(workflow) || (await this.#mayBorrow(group, parent))) return;
    const line = `${group} ${priority}`;
    const started = new Set(this.#started.get(line)).add(id);
    this.#started.set(line, started);
    // Each of these jobs started before the first read, so those that are still unfinished were in progress together.
    const jobs = await Promise.all([...started].map(this.read));
    const inProgress = jobs.filter(
      (job) => job?.finishedAt === null && job.starts > 0 && !pollsForDescendants(job as Job<Workflow>),
    ).length;
    const limit = this.#limits[group]!;
    if (inProgress > limit) this.violation ??= { check: 'exceeded', problem: `${inProgress} are in progress with a limit of ${limit}` };
  }

  /** A job with an ancestor in its group is a part of that workflow. The group of a deleted ancestor is unknown. */
  async #mayBorrow(group: number, parentId: string | undefined): Promise<boolean> {
    if (parentId === undefined) return false;
    const parent = (await this.read(parentId)) as Job<Workflow> | null;
    return parent === null || parent.payload.group === group || this.#mayBorrow(group, parent.parent);
  }
}

/**
 * A workflow that lends its slot keeps the limit only if all its descendants are in its group, with `keepSlot` and its priority. None of them
 * may be enqueued with children, because those have no rank.
 */
function followsGuide(workflow: Workflow): boolean {
  const isInGroup = ({ group }: Workflow): boolean => group === workflow.group;
  if (!descendants(workflow).some(isInGroup)) return true;
  // The children that it was enqueued with have finished before it starts.
  const later = descendants({ steps: workflow.steps });
  return later.every((job) => isInGroup(job) && job.keepSlot && job.priority === workflow.priority && !job.children?.length);
}

/** Such a clean-up gets its slot back only at its next poll (R22), and a new job can take it meanwhile. */
function pollsForDescendants({ cleanUp, childCounts, payload }: Job<Workflow>): boolean {
  const hasGrandchildren = descendants(payload).some((child) => descendants(child).length > 0);
  return cleanUp === 'started' && !childCounts?.open && hasGrandchildren;
}

function descendants({ children = [], steps = [] }: Workflow): Workflow[] {
  return [...children, ...steps.flatMap((step) => step.children ?? [])].flatMap((child) => [child, ...descendants(child)]);
}

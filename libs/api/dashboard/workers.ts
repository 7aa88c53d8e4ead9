import type { ListedJobDto } from '@orchd/api';
import { html, nothing, type TemplateResult } from './html.js';
import { linkTo } from './address.js';
import type { PageData } from './page-data.js';
import { bar, button, screenReaderText } from './elements.js';
import { clock, count, jobs, shortId, duration } from './format.js';

/** Shows the running jobs by queue, longest-running first. */
export function workers(data: PageData, cancel: (job: ListedJobDto) => void): TemplateResult {
  const { active, stats, now } = data;
  const { configured, busy, healthy } = stats.workers;
  const queues = Map.groupBy(active, ({ queue }) => queue);
  return html`<div class="page list slim">
    <div class="head">
      <h1>${stats.active === 0 ? 'No jobs are running' : `${jobs(stats.active)} ${stats.active === 1 ? 'is' : 'are'} running`}</h1>
      <small
        >${busy} of ${configured} workers in this process are
        busy${healthy < configured ? `, ${configured - healthy} not responding` : ''}</small
      >
    </div>
    ${stats.active > active.length ? html`<p><small>Showing the first ${count(active.length)}.</small></p>` : nothing}
    ${
      active.length === 0
        ? html`<p class="empty">
            ${configured === 0 ? 'This process has no workers. Other processes may run jobs.' : 'All workers are idle.'}
          </p>`
        : html`<table class="stack work">
            <caption class="sr">
              Running jobs by queue, longest first
            </caption>
            <thead>
              <tr>
                <th class="lead">Job</th>
                <th class="n when">Running for</th>
                <th class="n x">Started</th>
                <th class="text far">Progress</th>
                <th class="act">${screenReaderText('Action')}</th>
              </tr>
            </thead>
            ${[...queues].map(
              ([queue, running]) =>
                html`<tbody>
                  <tr class="group">
                    <th colspan="5" scope="rowgroup"><b>${queue}</b><small>${jobs(running.length)}</small></th>
                  </tr>
                  ${running.map((job) => row(job, now, cancel))}
                </tbody>`,
            )}
          </table>`
    }
  </div>`;
}

function row(job: ListedJobDto, now: number, cancel: (job: ListedJobDto) => void): TemplateResult {
  const { id, type, started_at: started, progress, cancel_requested: isCancelled } = job;
  return html`<tr>
    <td class="lead">
      <a href=${linkTo({ view: 'jobs', state: 'active', job: id })}>${type}</a> <small class="m"><bdi>${shortId(id)}</bdi></small>
    </td>
    <td class="n when">${duration(now - (started ?? now))}</td>
    <td class="n x">${started === null ? nothing : clock(started)}</td>
    <td class="text far">${progress === null ? nothing : bar(progress.percent, progress.note, type)}</td>
    <td class="act">
      ${isCancelled ? 'Cancelling' : button(html`Cancel…${screenReaderText(` ${type} ${shortId(id)}`)}`, () => cancel(job), 'bare')}
    </td>
  </tr>`;
}

import type { JobDto, ScheduleDto } from '@orchd/api';
import { describeJob, jobTable } from './job-text.js';
import { describeSchedule, scheduleTable } from './schedule-text.js';

const payload = { url: 'https://me:hunter2@example.org/?api_key=hunter3', headers: { cookie: 'sid=hunter4' } };
const SCHEDULE: ScheduleDto = {
  name: 'hook',
  source: 'stored',
  type: 'http',
  queue: null,
  effective_queue: 'webhooks',
  cron: '@daily',
  time_zone: 'UTC',
  every_ms: null,
  missed: 'one',
  paused: false,
  overdue: true,
  version: 1,
  next_at: 3000,
  last_at: 2000,
  last_job_id: 'a',
  recent_runs: [
    { at: 2000, state: 'dead', job_id: 'a' },
    { at: 1000, state: 'skipped', job_id: null },
  ],
  warnings: ['No handler.'],
  next_runs: [],
  payload,
  meta: {},
};

it('lists the queue, recent runs and warnings of a schedule', () => {
  expect(scheduleTable([SCHEDULE])).toMatch(/webhooks .* dead, skipped +overdue by .*\n\nWarnings:\nhook: No handler\.\n$/);
});

it('masks the credentials of http schedules and jobs', () => {
  const times = { created_at: 0, run_at: 0, started_at: null, finished_at: null, progress: null };
  const error = { code: 'handler_error', message: `GET ${payload.url}`, at: 0 };
  const lists = { earlier_errors: [], meta: {}, log: [] };
  const job = { id: 'a', state: 'dead', queue: 'default', type: 'http', payload, error, ...lists, ...times } as unknown as JobDto;
  const undone = { ...job, error: null, failure: job.error! };
  for (const text of [describeSchedule(SCHEDULE), describeJob(job), jobTable([job]), jobTable([undone])]) {
    expect(text).toContain('me:[secret]@example.org');
    expect(text).not.toContain('hunter');
  }
});

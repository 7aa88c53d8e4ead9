/** The loads of wide.bench.mjs, with the number of jobs, parents or workflows in each. */
export const LOADS = {
  plain: { title: 'a plain job', count: 1000 },
  retry: { title: 'a job that fails once', count: 600 },
  parent: { title: 'a parent of three children', count: 300 },
  step: { title: 'a step', count: 600 },
  sleep: { title: 'a sleep', count: 600 },
  signal: { title: 'a signal that has arrived', count: 400 },
  steps: { title: '30 steps of 4 kB and a sleep', count: 100 },
  process: { title: 'a job in a process', count: 300, queueName: 'processes' },
};

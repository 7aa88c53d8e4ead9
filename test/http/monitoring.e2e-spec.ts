import { describe, expect, it } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parse } from 'yaml';
import { command, describeWith, eventually, JobClient, ServiceFixture } from '../harness/index.js';

const ROOT = join(import.meta.dirname, '../..');
const orchd = new ServiceFixture();

interface Alerts {
  readonly groups: readonly { readonly rules: readonly { readonly expr: string }[] }[];
}
interface Panel {
  readonly type: string;
  readonly title: string;
  readonly targets: readonly { readonly expr: string; readonly instant?: boolean; readonly range?: boolean }[];
  readonly fieldConfig: { readonly defaults: { readonly mappings?: readonly object[] } };
  readonly options: { readonly legend?: { readonly calcs: readonly string[] } };
}

const read = (file: string) => readFileSync(join(ROOT, file), 'utf8');
const alerts = (parse(read('deploy/alerts.yaml')) as Alerts).groups.flatMap(({ rules }) => rules.map(({ expr }) => expr));
const { panels } = JSON.parse(read('deploy/grafana.json')) as { panels: readonly Panel[] };
const charts = panels.flatMap(({ targets }) => targets.map(({ expr }) => expr));
const stats = panels.filter(({ type }) => type === 'stat');

const withInterval = (expr: string) => expr.replaceAll('$__rate_interval_ms', '120000').replaceAll('$__rate_interval', '2m');

/** Returns the problems that the tool reports, or an empty string if there are none. */
function promtool(...args: string[]): string {
  const { status, stdout, stderr } = spawnSync('promtool', args, { cwd: ROOT, encoding: 'utf8' });
  return status === 0 ? '' : `${stdout}${stderr}`;
}

/** Asserts the figures at the tenth minute, given one sample a minute. Null means that the panel has no value. */
function expectFigures(series: Record<string, string>, figures: Record<string, number | null>, storage = '.*'): void {
  const checks = Object.entries(figures).map(([title, value]) => ({
    expr: stats
      .find((panel) => panel.title === title)!
      .targets[0]!.expr.replaceAll('$storage', storage)
      .replaceAll('$instance', '.*'),
    eval_time: '10m',
    exp_samples: value === null ? [] : [{ labels: '{}', value }],
  }));
  expectQueries(series, checks);
}

function expectQueries(series: Record<string, string>, checks: readonly object[]): void {
  const input = Object.entries(series).map(([name, values]) => ({ series: name, values }));
  const folder = mkdtempSync(join(tmpdir(), 'orchd-charts-'));
  const file = join(folder, 'test.yaml');
  writeFileSync(file, JSON.stringify({ tests: [{ interval: '1m', input_series: input, promql_expr_test: checks }] }));
  const problems = promtool('test', 'rules', file);
  rmSync(folder, { recursive: true });
  expect(problems).toBe('');
}

describe('GET /metrics', () => {
  it('reports what an on-call operator needs: waiting jobs and their age, dead jobs, and disk usage', async () => {
    const service = await orchd.start();
    const client = new JobClient(service);
    const text = async () => (await service.call<string>('GET', '/metrics')).body;
    const died = { type: 'simulated', payload: { work_ms: 1, fail_prob: 1 }, max_attempts: 1 };
    for (const id of [await client.accepted(died), await client.accepted(died)]) await client.reached(id, 'dead');
    expect((await service.call('POST', '/queues/default/pause')).status).toBe(200);
    await client.accepted({ work_ms: 1 });

    await eventually('the figures', async () => {
      const told = await text();
      return (
        /^orchd_queue_oldest_ready_seconds\{queue="default"\} (?!0$)[0-9.e-]+$/m.test(told) &&
        /^orchd_storage_disk_free_bytes [1-9]/m.test(told)
      );
    });
    expect(await text()).toMatch(/^orchd_dead_jobs\{queue="default",type="simulated"\} 2$/m);
    expect(await text()).toMatch(/^orchd_jobs_died_total\{queue="default",type="simulated"\} 2$/m);
    expect(await text()).toMatch(/^orchd_workers_longest_run_seconds 0$/m);

    const known = new Set(Array.from((await text()).matchAll(/^# TYPE (\S+)/gm), ([, name]) => name));
    const used = [...alerts, ...charts].join().match(/\b(orchd|nodejs)_\w+/g)!;
    expect(used.map((name) => name.replace(/_(bucket|count)$/, '')).filter((name) => !known.has(name))).toEqual([]);
  });
});

describeWith([command('promtool')], 'the bundled Prometheus configuration', () => {
  it('fires alerts when something is wrong, and none when all is well', () => {
    expect(promtool('check', 'rules', 'deploy/alerts.yaml')).toBe('');
    expect(promtool('test', 'rules', 'test/alerts.test.yaml')).toBe('');
  });

  it('gives autoscalers a query that counts each job once, is 0 for an idle queue, and is empty in an outage', () => {
    const [expr] = /sum\(max by \(state\).*/.exec(read('docs/reference/metrics.md'))!;
    const series: Record<string, string> = {};
    for (const instance of ['a', 'b']) {
      series[`orchd_jobs{instance="${instance}"}`] = '7 0 stale';
      series[`orchd_queue_jobs{instance="${instance}",queue="mail",state="ready"}`] = '5 stale';
      series[`orchd_queue_jobs{instance="${instance}",queue="mail",state="active"}`] = '2 stale';
    }
    const results = [[{ value: 7 }], [{ value: 0 }], []];
    expectQueries(
      series,
      results.map((samples, minute) => ({
        expr,
        eval_time: `${minute}m`,
        exp_samples: samples.map((sample) => ({ ...sample, labels: '{}' })),
      })),
    );
  });

  it('uses only valid PromQL in its charts', () => {
    const folder = mkdtempSync(join(tmpdir(), 'orchd-charts-'));
    const rules = charts.map((expr, i) => ({ record: `chart_${i}`, expr: withInterval(expr) }));
    const file = join(folder, 'rules.yaml');
    writeFileSync(file, JSON.stringify({ groups: [{ name: 'charts', rules }] }));
    expect(promtool('check', 'rules', file)).toBe('');
    rmSync(folder, { recursive: true });
  });
});

describeWith([command('promtool')], 'the Grafana dashboard', () => {
  it('never shows the last value of a series that has stopped as the current one', () => {
    for (const { targets } of stats) expect(targets).toMatchObject([{ instant: true, range: false }]);
    expect(panels.flatMap(({ options }) => options.legend?.calcs ?? [])).not.toContain('lastNotNull');
  });

  it('shows a missing figure neither as good nor as bad', () => {
    const neutral = { type: 'special', options: { match: 'null', result: { color: 'transparent' } } };
    for (const { fieldConfig } of stats) expect(fieldConfig.defaults.mappings).toMatchObject([neutral]);
  });

  it.each([
    ['of steps that have their own attempts', 'orchd_step_failures_total', '0+60x10', '0x10', 1],
    ['that are the first of their type', 'orchd_job_duration_seconds_count', '_x10 30', '0x10', 0.25],
    ['that precede the first scrape of a new process', 'orchd_step_failures_total', '_x10 30', '_x10 590', 0.25],
    ['of an old process only if they are new', 'orchd_job_duration_seconds_count', '_x10 30', '_x10 0', null],
  ])('shows the failures %s', (_, metric, failures, startTimes, value) => {
    const queries = panels.find(({ title }) => title.startsWith('Failures'))!.targets.map(({ expr }) => expr);
    const expr = withInterval(queries.join(' or ').replace(/\$(storage|instance)/g, '.*'));
    const samples = value === null ? [] : [{ labels: '{type="order"}', value }];
    const series = { [`${metric}{type="order"}`]: failures, process_start_time_seconds: startTimes };
    expectQueries(series, [{ expr, eval_time: '10m', exp_samples: samples }]);
  });

  it('shows zero when a problem is solved', () => {
    const series = {
      'orchd_jobs{state="dead"}': '2x4 0x5',
      'orchd_unserved_jobs{queue="default",type="mail"}': '3x4 stale',
      'orchd_queue_oldest_ready_seconds{queue="default"}': '400x4 stale',
    };
    expectFigures(series, { 'Oldest waiting job': 0, 'Dead jobs': 0, 'Unserved jobs': 0, 'Disk free': null });
  });

  it('shows that jobs are not accepted, and no counts, after the only process is gone', () => {
    const series = { orchd_storage_writable: '1x4 stale', 'orchd_jobs{state="dead"}': '0x4 stale' };
    expectFigures(series, { 'Accepting jobs': 0, 'Oldest waiting job': null, 'Dead jobs': null, 'Unserved jobs': null });
  });

  it('shows a process that is down next to a healthy one, but ignores other targets and retired processes', () => {
    const series = {
      'orchd_storage_writable{storage="a",instance="healthy"}': '1x10',
      'orchd_storage_writable{storage="a",instance="retired"}': '1x4 stale',
      'up{storage="a",instance="other"}': '0x10',
      'orchd_storage_writable{storage="b",instance="killed"}': '1x4 stale',
      'up{storage="b",instance="killed"}': '1x4 0x5',
    };
    expectFigures(series, { 'Accepting jobs': 0 });
    expectFigures(series, { 'Accepting jobs': 1 }, 'a');
  });

  it('adds up the selected storages, counts each once, and lets no pause hide the backlog of another storage', () => {
    const series: Record<string, string> = {};
    for (const [storage, instance, count] of [
      ['a', '1', 900],
      ['a', '2', 900],
      ['b', '3', 20],
    ] as const) {
      const labels = `storage="${storage}",instance="${instance}"`;
      for (const state of ['ready', 'dead']) series[`orchd_jobs{${labels},state="${state}"}`] = `${count}x10`;
      for (const name of ['unserved_jobs', 'queue_oldest_ready_seconds'])
        series[`orchd_${name}{${labels},queue="default"}`] = `${count}x10`;
      series[`orchd_queue_paused{${labels},queue="default"}`] = `${Number(storage === 'a')}x10`;
    }
    expectFigures(series, { 'Dead jobs': 920, 'Waiting jobs': 920, 'Unserved jobs': 920, 'Oldest waiting job': 20 });
    expectFigures(series, { 'Dead jobs': 20, 'Waiting jobs': 20, 'Unserved jobs': 20 }, 'b');
  });

  it('filters every query by the selected storages', () => {
    const selectors = charts.join().match(/\b(orchd|nodejs)_[\w|]+[^})]*/g)!;
    expect(selectors.filter((selector) => !selector.includes('storage=~"$storage"'))).toEqual([]);
  });
});

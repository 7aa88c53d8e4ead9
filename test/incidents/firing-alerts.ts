import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';

const RULES = join(import.meta.dirname, '../../deploy/alerts.yaml');
/** This is longer than any rule waits. */
const MINUTES = 70;

/**
 * Throws unless exactly these alerts fire if the metrics stay as they were scraped.
 *
 * @param isStuck whether the oldest ready job keeps waiting, so that its age grows
 */
export function assertAlerts(expected: readonly string[], metrics: string, isStuck: boolean, directory: string): void {
  const input = Array.from(metrics.matchAll(/^(orchd_(?!\w+_bucket|storage_disk_free)\S+) (\S+)$/gm), ([, series, value]) => {
    const grows = isStuck && series!.startsWith('orchd_queue_oldest_ready_seconds');
    return { series, values: `${value}+${grows ? 60 : 0}x${MINUTES}` };
  });
  const check = {
    expr: 'group by (alertname) (ALERTS{alertstate="firing"})',
    eval_time: `${MINUTES}m`,
    exp_samples: expected.map((name) => ({ labels: `{alertname="${name}"}`, value: 1 })),
  };
  const file = join(directory, 'alerts.test.yaml');
  writeFileSync(file, JSON.stringify({ rule_files: [RULES], tests: [{ interval: '1m', input_series: input, promql_expr_test: [check] }] }));
  const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', file], { encoding: 'utf8' });
  if (status !== 0) throw new Error(`${stdout}${stderr}`);
}

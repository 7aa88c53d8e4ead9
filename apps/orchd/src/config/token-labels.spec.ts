import { readSettings } from './read-settings.js';

const TOKEN = 'Zk3v8Qw1Lr7Tn5Xc0Bm4';

function problems(environment: NodeJS.ProcessEnv, ...argv: string[]): string {
  const line = readSettings(argv, environment);
  return line.kind === 'problems' ? line.problems.join('\n') : '';
}

it.each([
  'production-tokens',
  'ProductionAPIKeys',
  'k8s_cluster_2026',
  'ORCHD_API_TOKEN=',
  '----------------',
  '//do-not-share-these',
  `prometheus-server,${TOKEN}2`,
  'Production:',
  'API tokens',
  'shop',
])('rejects the label %s in a list of tokens, and does not show it', (label) => {
  const problem = problems({ ORCHD_API_TOKEN: `shop:enqueue:${TOKEN}\r\n${label}\r\n${TOKEN}1` });
  expect(problem).toContain('line 2 looks like a label');
  expect(problem).not.toContain(label);
});

it.each(['# rotated in March', '// old', `#shop:read:${TOKEN}1`])('rejects the comment %s in a list of tokens', (comment) => {
  expect(problems({ ORCHD_API_TOKEN: `\n${comment}\n${TOKEN}` })).toContain('line 2 is a comment');
});

it.each([
  `${TOKEN}\n9f86d081884c7d659a2feaa0c55ad015\n550e8400-e29b-41d4-a716-446655440000\n\nq1ZyB+0x/Lw3n8TfUe5kAg==\n`,
  `${TOKEN}\nada:read:a-token-made-of-words`,
  'a-token-made-of-words\n',
])('accepts the tokens %j', (text) => {
  expect(problems({ ORCHD_API_TOKEN: text })).toBe('');
});

describe('an empty token', () => {
  it.each([
    [{ ORCHD_API_TOKEN: '' }, [], 'ORCHD_API_TOKEN'],
    [{ ORCHD_API_TOKEN: '""' }, [], 'ORCHD_API_TOKEN'],
    [{ ORCHD_API_TOKEN_FILE: '' }, [], 'ORCHD_API_TOKEN_FILE'],
    [{}, ['--api-token', ''], '--api-token'],
    [{ ORCHD_API_TOKEN: '' }, ['--api-token', ''], '--api-token'],
  ])('is rejected in %j %j', (environment, argv, source) => {
    expect(problems(environment, ...argv)).toContain(`${source}: is empty`);
  });

  it('is accepted if it cancels a variable, on a worker, and with --open-hosts', () => {
    expect(problems({ ORCHD_API_TOKEN: TOKEN }, '--api-token', '')).toBe('');
    expect(problems({ ORCHD_API_TOKEN: '' }, '--role', 'worker')).toBe('');
    expect(problems({ ORCHD_API_TOKEN: '' }, '--open-hosts', 'orchd')).toBe('');
  });
});

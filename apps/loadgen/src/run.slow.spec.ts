import { fastEnvironment, manualTimeout, runLoadgen, runUntilTimeout, withServers } from './run.fixture.js';

const KEYS = ['completion_pct', 'dead', 'done', 'jobs', 'label', 'requeued', 'retried', 'submit_s', 'throughput_jobs_s', 'total_s'];

describe('a run', () => {
  it('prints one JSON line with exactly the ten keys in order and exits 0 when every id is final', () =>
    withServers(1, async (queue, server) => {
      const { code, stdout, stderr, result } = await runLoadgen(['--url', server.url, '--jobs', '50', '--label', 'mine']);

      expect(code).toBe(0);
      expect(stderr).toBe('');
      expect(stdout.match(/\n/g)).toHaveLength(1);
      expect(Object.keys(result)).toEqual(KEYS);
      expect(result).toMatchObject({ completion_pct: 100, dead: 0, done: 50, jobs: 50, label: 'mine', requeued: 0, retried: 0 });
      expect(queue.jobs.size).toBe(50);
    }));

  it.each([0, 5, 9])('waits only for its own jobs if the number of other jobs goes from 5 to %d', (others) =>
    withServers(1, async (queue, server) => {
      queue.outcome = () => ({ state: 'active' });
      let polls = 0;
      server.onStats = ({ call }) => {
        if (queue.jobs.size === 3 && ++polls === 4) for (const job of queue.jobs.values()) job.state = 'done';
        return { status: 200, body: { ready: 0, delayed: call === 1 ? 5 : others, active: queue.count('active') } };
      };

      expect(await runLoadgen(['--url', server.url, '--jobs', '3'])).toMatchObject({ code: 0, result: { done: 3 } });
    }),
  );

  it('exits 1 for a stuck job that the service does not count, even if it had other jobs', () =>
    withServers(1, async (queue, server) => {
      queue.outcome = () => ({ state: 'active' });
      server.onStats = ({ call }) => ({ status: 200, body: { ready: call === 1 ? 1 : 0, delayed: 0, active: 0 } });

      expect(await runLoadgen(['--url', server.url, '--jobs', '1'])).toMatchObject({ code: 1 });
    }));

  it('sends the short form with its own key for every job', () =>
    withServers(1, async (queue, server) => {
      await runLoadgen(['--url', server.url, '--jobs', '20', '--work-ms', '7.5', '--fail-prob', '0.2', '--hang-prob', '0.01']);

      expect(new Set(queue.submits.map(({ key }) => key)).size).toBe(20);
      for (const { body } of queue.submits) expect(JSON.parse(body)).toEqual({ work_ms: 7.5, fail_prob: 0.2, hang_prob: 0.01 });
    }));

  it('sums retried and requeued over its own jobs, and does not count a final failure as a retry', () =>
    withServers(1, async (queue, server) => {
      queue.enqueue('of-somebody-else').job.attempts = 100;
      const outcomes = [
        { state: 'done', attempts: 2, requeues: 1 },
        { state: 'dead', attempts: 5 },
        { state: 'dead', attempts: 3, requeues: 11 },
      ];
      queue.outcome = (n) => outcomes[n - 1] ?? {};

      const { code, result } = await runLoadgen(['--url', server.url, '--jobs', '4', '--clients', '1']);

      expect(code).toBe(0);
      expect(result).toMatchObject({ done: 2, dead: 2, retried: 2 + 4 + 3, requeued: 12, completion_pct: 50 });
    }));

  it.each(['ready', 'delayed', 'active'])('keeps the clock running while a job is %s, until the first poll that finds none', (state) =>
    withServers(1, async (queue, server) => {
      queue.outcome = (n) => ({ state: n === 1 ? state : 'done' });
      let pollsWithAll = 0;
      server.onStats = () => {
        if (queue.jobs.size === 3) pollsWithAll++;
        const held = queue.jobs.get('job-1');
        if (held && pollsWithAll === 5) held.state = 'done';
        return undefined;
      };

      const { code, result } = await runLoadgen(['--url', server.url, '--jobs', '3', '--clients', '1']);

      expect(code).toBe(0);
      expect(pollsWithAll).toBe(5);
      expect(result.total_s).toBeGreaterThan(result.submit_s as number);
    }),
  );

  it('never has two /stats requests in flight to a slow server', () =>
    withServers(1, async (queue, server) => {
      queue.outcome = () => ({ state: 'active' });
      let open = 0;
      let most = 0;
      server.onStats = async ({ call }) => {
        most = Math.max(most, ++open);
        await new Promise((resolve) => setTimeout(resolve, 30));
        open--;
        if (call === 4) for (const job of queue.jobs.values()) job.state = 'done';
        return undefined;
      };

      const { code } = await runLoadgen(['--url', server.url, '--jobs', '2']);

      expect(code).toBe(0);
      expect(most).toBe(1);
    }));

  it('exits 2 at the timeout when every acked ID still exists', () =>
    withServers(1, async (queue, server) => {
      queue.outcome = (n) => ({ state: n === 3 ? 'active' : 'done', attempts: 1 });

      const { code, result, stderr } = await runUntilTimeout(server, 8);

      expect(code).toBe(2);
      expect(result).toMatchObject({ done: 7, dead: 0, completion_pct: 87.5, retried: 8 });
      expect(stderr).toContain('timed out');
      expect(stderr).toContain('1 not finished yet: job-3');
    }));

  it('reports at the timeout that it was waiting for jobs that other clients added to an empty queue', () =>
    withServers(1, async (queue, server) => {
      server.onSubmit = () => {
        queue.jobs.set('foreign', { id: 'foreign', state: 'ready', attempts: 0, requeues: 0, max_requeues: 10 });
        return undefined;
      };

      const { code, stderr } = await runUntilTimeout(server, 8);

      expect(code).toBe(2);
      expect(stderr).toContain('every job of this run has finished');
    }));

  it('times out on the real clock after --timeout-s', () =>
    withServers(1, async (queue, server) => {
      queue.outcome = () => ({ state: 'active' });

      const { code, stderr } = await runLoadgen(['--url', server.url, '--jobs', '1', '--timeout-s', '0.05']);

      expect(code).toBe(2);
      expect(stderr).toContain('timed out');
    }));

  it('exits 2 at the timeout when no server was ever reachable', async () => {
    let url = '';
    await withServers(1, async (_queue, server) => {
      url = server.url;
    });
    const { environment, expire } = manualTimeout();
    // The jitter is drawn after the first failed attempt.
    const random = () => {
      expire();
      return 0;
    };

    const { code, result, stderr } = await runLoadgen(['--url', url, '--jobs', '5'], { environment: { ...environment, random } });

    expect(code).toBe(2);
    expect(result).toMatchObject({ done: 0, completion_pct: 0, throughput_jobs_s: 0 });
    expect(stderr).toMatch(/5 not acknowledged: (\d unknown, )?\d refused/); // The timeout may cut off some connections before they are refused.
  });

  it('prints the partial result and exits 2 when it is interrupted', () =>
    withServers(1, async (_queue, server) => {
      const interrupt = new AbortController();
      server.onSubmit = ({ call }) => {
        if (call <= 3) return undefined;
        interrupt.abort();
        return 'silence';
      };

      const { code, result, stderr } = await runLoadgen(['--url', server.url, '--jobs', '10', '--clients', '1'], {
        interrupt: interrupt.signal,
      });

      expect(code).toBe(2);
      expect(result).toMatchObject({ jobs: 10, done: 3 });
      expect(stderr).toContain('interrupted');
      expect(stderr).toContain('7 not acknowledged: 1 unknown, 6 unsent');
    }));

  it('sends nothing when it was interrupted before the clock started', () =>
    withServers(1, async (queue, server) => {
      const { code, result } = await runLoadgen(['--url', server.url, '--jobs', '10'], { interrupt: AbortSignal.abort() });

      expect(code).toBe(2);
      expect(result).toMatchObject({ jobs: 10, done: 0 });
      expect(queue.submits).toHaveLength(0);
    }));

  it('exits 78 and reports each invalid flag before it sends anything', () =>
    withServers(1, async (queue, server) => {
      const { code, stdout, stderr } = await runLoadgen(['--url', server.url, '--jobs', 'many', '--fail-prob', '2', '--nope', '1']);

      expect(code).toBe(78);
      expect(stdout).toBe('');
      for (const name of ['--jobs', '--fail-prob', '--nope']) expect(stderr).toContain(name);
      expect(queue.submits).toHaveLength(0);
    }));

  it('exits 78 if the ledger file cannot be opened', () =>
    withServers(1, async (queue, server) => {
      const { code, stderr } = await runLoadgen(['--url', server.url, '--ledger', '/no-such-folder/ledger']);

      expect(code).toBe(78);
      expect(stderr).toContain('--ledger');
      expect(queue.submits).toHaveLength(0);
    }));
});

describe('two addresses of one shared queue', () => {
  it('share the clients evenly', () =>
    withServers(2, async (_queue, one, two) => {
      const { code, result } = await runLoadgen(['--url', one.url, '--url', two.url, '--jobs', '200', '--clients', '4']);

      expect(code).toBe(0);
      expect(result).toMatchObject({ done: 200 });
      expect(one.answered.submits).toBeGreaterThan(50);
      expect(two.answered.submits).toBeGreaterThan(50);
    }));

  it('replace each other when one is killed permanently', () =>
    withServers(2, async (queue, one, two) => {
      one.onSubmit = async (): Promise<'silence'> => {
        await one.kill();
        return 'silence';
      };

      const { code, result } = await runLoadgen(['--url', one.url, '--url', two.url, '--jobs', '100', '--clients', '4'], {
        environment: fastEnvironment(20),
      });

      expect(code).toBe(0);
      expect(result).toMatchObject({ done: 100 });
      expect(queue.jobs.size).toBe(100);
    }));

  it('must both report an empty queue while both respond', () =>
    withServers(2, async (queue, one, two) => {
      queue.outcome = () => ({ state: 'active' });
      one.onStats = () => ({ status: 200, body: { ready: 0, delayed: 0, active: 0 } });
      two.onStats = ({ call }) => {
        if (call === 5) for (const job of queue.jobs.values()) job.state = 'done';
        return undefined;
      };

      const { code } = await runLoadgen(['--url', two.url, '--url', one.url, '--jobs', '10']);

      expect(code).toBe(0);
      expect(two.answered.stats).toBeGreaterThanOrEqual(5);
      expect(one.answered.reads + two.answered.reads).toBe(10);
    }));

  it('report no job as undone while one of them does not respond', () =>
    withServers(2, async (queue, one, two) => {
      await two.kill();
      queue.outcome = () => ({ state: 'active' });
      one.onStats = () => ({ status: 200, body: { ready: 0, delayed: 0, active: 0 } });
      one.onRead = ({ call }) => {
        if (call === 3) for (const job of queue.jobs.values()) job.state = 'done';
        return undefined;
      };

      const { code, result } = await runLoadgen(['--url', one.url, '--url', two.url, '--jobs', '2'], { environment: fastEnvironment(20) });

      expect(code).toBe(0);
      expect(result).toMatchObject({ done: 2 });
    }));
});

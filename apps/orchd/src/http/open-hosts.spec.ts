import { unknownHostProblem, type Exposure } from './open-hosts.js';

const OPEN: Exposure = { apiTokens: [], role: 'all', host: 'Laptop', openHosts: ['orchd'] };

it.each(['localhost', 'LOCALHOST.:80', 'a.localhost:1', 'host.docker.internal', '10.0.0.7:80', '[::1]', '[::1]:80', 'laptop', 'orchd:80'])(
  'accepts the host %s without a token',
  (host) => {
    expect(unknownHostProblem(host, OPEN)).toBeNull();
  },
);

it.each(['news.example', 'localhost.example:80', '127.0.0.1.example', 'notlocalhost', 'orchd.example'])(
  'accepts the host %s only with a token, on a worker, or with --open-hosts *',
  (host) => {
    expect(unknownHostProblem(host, OPEN)).toMatchObject({ code: 'forbidden', message: expect.stringContaining('--open-hosts') });
    for (const change of [{ apiTokens: ['a-token'] }, { role: 'worker' }, { openHosts: ['*'] }])
      expect(unknownHostProblem(host, { ...OPEN, ...change })).toBeNull();
  },
);

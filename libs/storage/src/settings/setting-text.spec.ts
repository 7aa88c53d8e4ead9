import { durationMs } from './setting-text.js';
import { environmentText } from './environment.js';

describe('environmentText', () => {
  const withBoth = (name: string, file: string): string | undefined =>
    environmentText({ [name]: 'value', [`${name}_FILE`]: file }, name, true);

  it.each(['ORCHD_REDIS_URL', 'ORCHD_POSTGRES_URL'])('uses %s only if its file does not exist', (name) => {
    expect(withBoth(name, '/nowhere/url')).toBe('value');
    expect(() => withBoth(name, process.execPath)).toThrow(`cannot be combined with ${name}`);
    expect(() => environmentText({ [`${name}_FILE`]: '/nowhere/url' }, name, true)).toThrow('ENOENT');
  });

  it.each(['ORCHD_API_TOKEN', 'ORCHD_REDIS_KEY'])('rejects %s together with a file that does not exist', (name) => {
    expect(() => withBoth(name, '/nowhere/secret')).toThrow(`cannot be combined with ${name}`);
  });

  it('finds a name with a byte order mark, and reads no unrelated variable', () => {
    const read = new Set<string | symbol>();
    const variables = { MAIL_SERVICE_PORT: '25', OLD_ORCHD_WORKERS: '2', '\ufeffORCHD_WORKERS': '8' };
    const env = new Proxy<NodeJS.ProcessEnv>(variables, {
      get(target, name: string) {
        read.add(name);
        return target[name];
      },
      getOwnPropertyDescriptor(target, name) {
        read.add(name);
        return Reflect.getOwnPropertyDescriptor(target, name);
      },
    });
    expect(environmentText(env, 'ORCHD_WORKERS')).toBe('8');
    expect(environmentText(env, 'ORCHD_API_TOKEN', true)).toBeUndefined();
    expect(Object.keys(variables).filter((name) => read.has(name))).toEqual(['\ufeffORCHD_WORKERS']);
  });

  it('prefers the exact name, even if its value is empty', () => {
    expect(environmentText({ '\ufeffORCHD_WORKERS': '8', ORCHD_WORKERS: '' }, 'ORCHD_WORKERS')).toBe('');
  });
});

describe('durationMs', () => {
  it.each(['6M', '0.5 M', '1M15D', '1M 2h'])('rejects %s, in which M can mean months', (text) => {
    expect(() => durationMs(text)).toThrow('months or minutes');
  });

  it.each([
    ['6m', 360_000],
    ['6MIN', 360_000],
    ['6MS', 6],
    ['1H30M', 5_400_000],
    ['1M30S', 90_000],
  ])('reads %s as %d ms', (text, ms) => expect(durationMs(text)).toBe(ms));
});

import { statSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { bareText } from '../settings/setting-text.js';
import { environmentText } from '../settings/environment.js';
import type { Credentials, LoginAttempt, LoginSource } from './login-source.js';

/** Separates the login in a URL from what identifies its server and database. Throws if the URL is invalid. */
export type SplitUrl = (url: string) => { readonly address: unknown; readonly login: Credentials };

/** Follows the login in a `*_URL_FILE`. The file may be prepared early, so the login that works is kept until the server rejects it. */
export class LoginFile implements LoginSource {
  /** It is undefined while the login of the original URL is in use. */
  #current: Credentials | undefined;
  /** A user who has lost its privileges can still log in, so the file is then tried first. */
  #isDenied = false;
  #lastProblem = '';

  private constructor(
    private readonly read: () => string,
    private readonly split: SplitUrl,
    private readonly original: ReturnType<SplitUrl>,
    private readonly report: (event: string) => void,
  ) {}

  /** Returns undefined unless `url` is the content of the variable's file. */
  static of(variable: string, url: string, split: SplitUrl, warn?: (message: string, details: object) => void): LoginFile | undefined {
    const path = environmentText(process.env, `${variable}_FILE`) ?? '';
    const env = { [`${variable}_FILE`]: path };
    const read = (): string => bareText(environmentText(env, variable, true) ?? '');
    const report = (event: string): void => warn?.(`${variable}_FILE: ${event}`, {});
    try {
      // Reading a named pipe again would block the process.
      return statSync(bareText(path)).isFile() && read() === url ? new LoginFile(read, split, split(url), report) : undefined;
    } catch {
      return undefined;
    }
  }

  async logIn<T>(attempt: LoginAttempt<T>): Promise<T> {
    const current = this.#current;
    const first = this.#isDenied ? (this.#otherThan(current) ?? current) : current;
    try {
      return this.#adopt(first, current, await attempt.connect(first));
    } catch (error) {
      if (!attempt.isRejectedLogin(error)) throw error;
      const second = first === current ? (this.#otherThan(current) ?? current) : current;
      if (second === first) throw error;
      return this.#adopt(second, current, await attempt.connect(second));
    }
  }

  async replaces(user: string): Promise<boolean> {
    const next = this.#otherThan(this.#current);
    this.#isDenied = (next?.user ?? user) !== user;
    return ((next ?? this.#current)?.user ?? user) !== user;
  }

  /** Several connections can discover a new login at the same time, and only the first one reports it. */
  #adopt<T>(login: Credentials | undefined, before: Credentials | undefined, connection: T): T {
    if (login === before || this.#current !== before) return connection;
    this.#current = login;
    this.#isDenied = false;
    this.report('switched to the new login');
    return connection;
  }

  /** Returns the file's login if it differs. A file that is missing, invalid or meant for another server has none. */
  #otherThan(known = this.original.login): Credentials | undefined {
    try {
      const { address, login } = this.split(this.read());
      if (!isDeepStrictEqual(address, this.original.address)) throw new Error('it has another server or database');
      this.#lastProblem = '';
      return isDeepStrictEqual(login, known) ? undefined : login;
    } catch (error) {
      const { message } = error as Error;
      if (message !== this.#lastProblem) this.report(`the server has rejected the login, and the file is ignored (${message})`);
      this.#lastProblem = message;
      return undefined;
    }
  }
}

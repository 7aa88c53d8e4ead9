/** A login to Redis or PostgreSQL. Neither value is percent-encoded. */
export interface Credentials {
  /** Default: the user in the URL. */
  readonly user?: string;
  /** A password or a token. */
  readonly password: string;
}

/** One attempt to connect. Without credentials, it uses those in the URL. */
export interface LoginAttempt<T> {
  connect(credentials?: Credentials): Promise<T>;
  isRejectedLogin(error: unknown): boolean;
  readonly signal?: AbortSignal;
}

/** @internal Supplies a login that can change. All connections of a storage share one source. */
export interface LoginSource {
  logIn<T>(attempt: LoginAttempt<T>): Promise<T>;
  /** Call this if the server denies a user's statement. Resolves with whether new connections will try another user. Never rejects. */
  replaces(user: string): Promise<boolean>;
}

/** Node decodes the login before it sends a request, so a stray `%` fails every attempt. The problem never quotes the login. */
export function loginProblem({ username, password }: URL): string | undefined {
  try {
    decodeURIComponent(`${username}:${password}`);
    return undefined;
  } catch {
    return 'has a % in its user name or password that does not start a valid escape. Write it as %25';
  }
}

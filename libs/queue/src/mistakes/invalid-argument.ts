/** For code in threads and processes, which cannot load the class. `instanceof InvalidArgumentError` accepts the result by its properties. */
export function invalidArgument(field: string, problem: string): Error {
  return Object.assign(new Error(`${field}: ${problem}`), { name: 'OrchdError', code: 'invalid_argument', field, problem });
}

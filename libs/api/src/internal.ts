// What the service shares with this package. The published package does not export this entry point, so it can change freely.
export { accessProblem, authenticate, foreignProblem } from './access/access.guard.js';
export { assertTokens, scopeProblem } from './access/caller.js';
export { assertRedactPaths } from './access/redaction.js';
export { errorAnswer } from './http/error-answer.js';
export { HttpErrorFilter } from './http/http-error.filter.js';
export { HttpProblem } from './http/http-problem.js';
export { StorageStream } from './stream/storage-stream.js';

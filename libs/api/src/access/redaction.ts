import { Inject, Injectable } from '@nestjs/common';
import { InvalidArgumentError } from '@orchd/storage/core';
import { API_OPTIONS, type OrchdApiOptions } from '../api-options.js';
import { callerOf } from './caller.js';
import type { HttpRequest } from '../http/http-message.js';
import { isJsonObject } from '../validation/check.js';

const MASK = '[redacted]';
/** Brackets and `$` are rejected, because a path in the syntax of another tool would match nothing and leave a secret visible. */
const PATH = /^(?:\*|[^\s.*[\]$]+)(?:\.(?:\*|[^\s.*[\]$]+))*$/;

/** The keys of a path, in lower case. */
type Path = readonly string[];

/** Throws an `InvalidArgumentError` unless every path is valid. */
export function assertRedactPaths(paths: readonly string[]): void {
  if (paths instanceof Array && paths.every((path) => typeof path === 'string' && PATH.test(path))) return;
  throw new InvalidArgumentError('redact', 'must list paths such as password, card.number or users.*.email');
}

/**
 * Applies the `redact` option. A route that does not require `operate` must pass each job or schedule through `mask` before it returns,
 * excerpts or searches the payload. Only a worker's claim is exempt.
 */
@Injectable()
export class Redaction {
  readonly #paths: readonly Path[];

  constructor(@Inject(API_OPTIONS) { redact = [] }: Pick<OrchdApiOptions, 'redact'>) {
    this.#paths = redact.map((path) => path.toLowerCase().split('.'));
  }

  /** Returns whether payloads are masked for the caller of this request. */
  appliesTo(request: HttpRequest): boolean {
    return this.#paths.length > 0 && !callerOf(request).scopes.includes('operate');
  }

  /** Returns a job or a schedule as the caller of this request may see it. The original is not changed. */
  mask<T extends { readonly payload: unknown }>(request: HttpRequest, holder: T): T {
    return this.appliesTo(request) ? { ...holder, payload: masked(holder.payload, this.#paths) } : holder;
  }

  /** Masks the value of a signal like a payload, inside the step that a wait has saved for it. */
  maskSignalStep(request: HttpRequest, step: unknown): unknown {
    if (!this.appliesTo(request) || !isJsonObject(step)) return step;
    // The reason why a signal was skipped can quote its value.
    const skipped = Array.isArray(step.skipped) ? masked(step.skipped, [['reason']]) : undefined;
    return { ...step, value: masked(step.value, this.#paths), skipped };
  }
}

function masked(value: unknown, paths: readonly Path[]): unknown {
  if (paths.length === 0) return value;
  if (paths.some((path) => path.length === 0)) return MASK;
  // A string or a number has no keys, but a final `*` is meant to hide it too.
  if (typeof value !== 'object' || value === null) return value != null && paths.some((path) => path.join() === '*') ? MASK : value;
  if (Array.isArray(value)) {
    // A path may leave out the index, so `users.email` means the same as `users.*.email`.
    const withoutIndex = paths.filter(([first]) => !/^(\*|\d+)$/.test(first!));
    return value.map((item, index) => masked(item, [...withoutIndex, ...below(paths, String(index))]));
  }
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, masked(item, below(paths, key.toLowerCase()))]));
}

/** Returns the rest of each path that leads through the key. */
function below(paths: readonly Path[], key: string): Path[] {
  return paths.filter(([first]) => first === '*' || first === key).map((path) => path.slice(1));
}

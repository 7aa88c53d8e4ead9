// The root of the `orchd` package. Nothing that this file imports may load Nest.
export { InvalidArgumentError, OrchdError, type StorageKind, type StorageSettings } from '@orchd/storage/core';
export * from '../core.js';
export type { CloseWhenEmptyOptions } from '../results/close-when-empty.js';
export { createQueue, type CreateQueueOptions, type HandlerDefinition, type HandlerDefinitions, type Queue } from './create-queue.js';

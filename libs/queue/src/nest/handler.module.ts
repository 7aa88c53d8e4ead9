import { Module } from '@nestjs/common';
import { DiscoveryService, ModulesContainer } from '@nestjs/core';
import { HandlerRegistry } from '../handler/handler.registry.js';
import { setDefaultLog } from '../logging/log.js';
import { HandlerExplorer } from './handler-explorer.js';
import { ofThisNest } from './import-once.js';
import { InjectedMiddleware } from './injected-middleware.js';
import { Lifecycle } from './lifecycle.js';
import { nestLog } from './nest-log.js';

setDefaultLog(nestLog);

/** Provides the application's single registry, which the queue and the worker pool share. */
@Module({
  providers: [
    HandlerRegistry,
    HandlerExplorer,
    InjectedMiddleware,
    Lifecycle,
    // This replaces Nest's DiscoveryModule, whose error is unhelpful when two copies of Nest are loaded.
    {
      provide: DiscoveryService,
      inject: [{ token: ModulesContainer, optional: true }],
      useFactory: (modules?: ModulesContainer) => new DiscoveryService(ofThisNest(modules)),
    },
  ],
  exports: [HandlerRegistry, InjectedMiddleware, Lifecycle],
})
export class HandlerModule {}

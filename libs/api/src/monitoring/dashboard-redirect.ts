import { Inject, Injectable, type OnModuleInit } from '@nestjs/common';
import { ApplicationConfig, HttpAdapterHost } from '@nestjs/core';
import { posix } from 'node:path';
import { API_OPTIONS, type OrchdApiOptions } from '../api-options.js';
import type { HttpReply, HttpRequest } from '../http/http-message.js';

/** Redirects the mount path to the dashboard. Unlike a controller, it adds its route last, so that a route of the application wins. */
@Injectable()
export class DashboardRedirect implements OnModuleInit {
  constructor(
    @Inject(API_OPTIONS) private readonly options: OrchdApiOptions,
    private readonly host: HttpAdapterHost,
    private readonly config: ApplicationConfig,
  ) {}

  onModuleInit(): void {
    const path = posix.resolve('/', this.options.path ?? '');
    if (path === '/' || this.options.takesJobs === false) return;
    const isExcluded = this.config.getGlobalPrefixOptions().exclude?.some(({ pathRegex }) => pathRegex.test(`${path}/dashboard`));
    const mounted = posix.join('/', isExcluded ? '' : this.config.getGlobalPrefix(), path);
    for (const route of [mounted, `${mounted}/`]) {
      try {
        this.host.httpAdapter?.get(route, redirect);
      } catch {
        // Fastify throws if the application already has this route.
      }
    }
  }
}

/** The target is relative, so that it is also correct behind a proxy that changes the path. */
function redirect({ url }: HttpRequest, reply: HttpReply): void {
  const target = posix.join(url.split('?', 1)[0]!.split('/').at(-1)!, 'dashboard');
  reply.status(302).header('location', `./${target}`).send('');
}

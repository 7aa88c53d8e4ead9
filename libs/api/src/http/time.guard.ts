import { Injectable, type CanActivate, type ExecutionContext } from '@nestjs/common';
import { TIME_HEADER } from '../display/index.js';
import type { HttpReply } from './http-message.js';

/** Adds the service's time to a response, for `ServiceClock`. It rejects nothing, and is a guard because an interceptor is slower. */
@Injectable()
export class TimeGuard implements CanActivate {
  canActivate(context: ExecutionContext): boolean {
    context.switchToHttp().getResponse<HttpReply>().header(TIME_HEADER, String(Date.now()));
    return true;
  }
}

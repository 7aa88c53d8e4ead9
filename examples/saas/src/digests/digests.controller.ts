import { BadRequestException, Body, Controller, Delete, Put, UseGuards } from '@nestjs/common';
import { hasCode, InvalidArgumentError } from 'orchd';
import { QueueService } from 'orchd/queue';
import { SessionGuard, UserId } from '../accounts/guards.js';
import { sendDigest } from '../jobs.js';

@Controller('digest')
@UseGuards(SessionGuard)
export class DigestsController {
  constructor(private readonly queue: QueueService) {}

  /** Each user has one schedule, which runs on Mondays at 08:00 in the user's time zone. */
  @Put()
  async subscribe(@UserId() userId: string, @Body('timeZone') timeZone?: string): Promise<void> {
    try {
      const schedule = { ...sendDigest.request({ userId }), cron: '0 8 * * MON', timeZone };
      await this.queue.schedules.put(`digest:${userId}`, schedule);
    } catch (error) {
      throw error instanceof InvalidArgumentError ? new BadRequestException(error.message) : error;
    }
  }

  @Delete()
  async unsubscribe(@UserId() userId: string): Promise<void> {
    try {
      await this.queue.schedules.delete(`digest:${userId}`);
    } catch (error) {
      if (!hasCode(error, 'not_found')) throw error;
    }
  }
}

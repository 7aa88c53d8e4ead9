import type { ClaimRate, FleetProcess, QueueOverride, QueueSettings, QueueWorkers } from '@orchd/queue';
import type { OwnSettingsDto, ProcessDto, QueueOverrideDto, QueueSettingsDto, RateDto } from './fleet.dto.js';

export function toProcessDto(process: FleetProcess): ProcessDto {
  const { id, host, pid, version, state, busy } = process;
  return {
    id,
    host,
    pid,
    version,
    state,
    stopped: process.isStopped,
    started_at: process.startedAt,
    last_heartbeat_at: Date.now() - process.heartbeatAgeMs,
    queues: Object.entries(process.queues).map(([queue, own]) => ({ queue, ...toOwnSettingsDto(own) })),
    busy,
    running: process.running.map(({ ranMs, ...job }) => ({ ...job, ran_ms: ranMs })),
    memory_bytes: process.memoryBytes,
    storage_latency_ms: process.storageLatencyMs,
    encryption_key_ids: process.encryptionKeyIds,
    unreadable: process.isUnreadable,
    types: process.types,
  };
}

export function toQueueSettingsDto({ queue, override, version, fromCode, disagreements }: QueueSettings): QueueSettingsDto {
  return {
    queue,
    override: override && { workers: override.workers, rate: override.rate && toRateDto(override.rate), max_active: override.maxActive },
    version,
    from_code: fromCode.map((own) => ({ ...toOwnSettingsDto(own), processes: own.processes })),
    disagreements: disagreements.map((limit) => (limit === 'rate' ? limit : 'max_active')),
  };
}

export function toQueueOverride({ workers, rate, max_active: maxActive }: QueueOverrideDto): QueueOverride {
  return { workers, rate: rate && { jobs: rate.jobs, perMs: rate.per_ms }, maxActive };
}

function toOwnSettingsDto({ workers, rate, maxActive }: QueueWorkers): OwnSettingsDto {
  return { workers, rate: rate ? toRateDto(rate) : null, max_active: maxActive ?? null };
}

function toRateDto({ jobs, perMs }: ClaimRate): RateDto {
  return { jobs, per_ms: perMs };
}

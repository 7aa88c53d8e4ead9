# Prometheus alerts for orchd's /metrics. Add this file to `rule_files`, and adjust the durations and thresholds to your workload.
#
# Processes that share a storage report the same job counts, so the rules use `max by`. If Prometheus scrapes several storages, give
# each target a `storage` label. Otherwise one storage can hide the problems of another.
groups:
  - name: orchd
    rules:
      # Counts are also missing during an outage, which OrchdTakesNoJobs reports. A retired or renamed storage is missing for a day.
      # The storage without a label is not missing if the last target that reported it was given a label afterwards.
      - alert: OrchdIsMissing
        expr: >
          (absent(orchd_jobs) unless on () ALERTS{alertname="OrchdTakesNoJobs", alertstate="firing"})
          or (group by (storage) (last_over_time(orchd_jobs[1d]))
          unless on (storage) (orchd_jobs or ALERTS{alertname="OrchdTakesNoJobs", alertstate="firing"})
          unless on (storage) (topk(1, max_over_time(timestamp(orchd_jobs{storage=""})[1d:2m]))
          < on (job, instance) min by (job, instance) (min_over_time(timestamp(orchd_jobs{storage!=""})[1d:2m]))))
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: No orchd process is reporting metrics{{ with $labels.storage }} for {{ . }}{{ end }}
          description: Either orchd is not running, or Prometheus has no valid token for /metrics.

      - alert: OrchdTakesNoJobs
        expr: orchd_storage_writable == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} is not accepting jobs'
          description: The disk is full, or Redis or PostgreSQL is unavailable. GET /readyz gives the reason.

      - alert: OrchdDiskFills
        expr: orchd_storage_disk_free_bytes < 1e9 or predict_linear(orchd_storage_disk_free_bytes[3h], 12 * 3600) < 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'The disk of {{ $labels.instance }} is filling up: {{ $value | humanize1024 }}B free, now or projected in 12 hours'
          description: Free up space, or keep fewer finished jobs (--keep-finished, --keep-dead-ms).

      - alert: OrchdStorageFills
        expr: max by (storage) (orchd_storage_memory_used_ratio) >= 0.75
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The storage uses {{ $value | humanizePercentage }} of its memory limit'
          description: >-
            {{ with printf "topk(1, orchd_jobs{storage=%q})" $labels.storage | query }}Most jobs are {{ first . | label "state" }}.{{ end }}
            Delete dead jobs and set --keep-dead-ms, drain the backlog, or raise the limit. `orchd top` has the commands.

      - alert: OrchdWaitingJobsStuck
        expr: max by (storage) (orchd_storage_oldest_hint_seconds) > 60
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: 'Jobs that wait for a group, a unique key or their children have been blocked for {{ $value | humanizeDuration }}'
          description: Check orchd's log output for the reason, and look in pg_locks for a transaction that has locked a row of the job table.

      - alert: OrchdOldSnapshot
        expr: max by (storage) (orchd_storage_oldest_snapshot_seconds) > 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'PostgreSQL has been unable to remove dead rows for {{ $value | humanizeDuration }}, so the job table is growing'
          description: Look for the oldest backend_xmin in pg_stat_activity, the oldest xmin in pg_replication_slots, and pg_prepared_xacts.

      - alert: OrchdStorageSlow
        expr: max by (storage) (orchd_storage_latency_seconds) >= 0.25
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Each write to the storage takes {{ $value | humanizeDuration }}'
          description: Check the load and the disk of the storage, and the network between it and the workers.

      # The series exists only while the dashboard reports the type as failing. It covers workers that Prometheus does not scrape.
      - alert: OrchdRunsFail
        expr: max by (storage, queue, type) (orchd_failing_runs_ratio) > 0
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the runs of {{ $labels.type }} are failing'
          description: >
            Run `orchd top` to see why, and whether only some groups are failing. Pausing those groups, or otherwise the queue, saves the
            remaining attempts. After the fix, resume them and run `orchd jobs run --all --retrying --type {{ $labels.type }}`.

      - alert: OrchdRunsOverdue
        expr: max by (storage, queue, type) (orchd_overdue_runs) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} runs of {{ $labels.type }} are taking far longer than usual, and report no progress'
          description: '`orchd top` shows the job, and the schedule that it blocks, if any. A timeoutMs stops runs that hang.'

      # The series exists only while the dashboard reports the loss.
      - alert: OrchdJobsDropped
        expr: max by (storage, queue, type, reason) (orchd_dropped_jobs) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} jobs of type {{ $labels.type }} were dropped in the last hour: {{ $labels.reason }}'
          description: Expired jobs waited longer than expireAfterMs. Removed jobs died with removeOnDead, and the workers logged their errors.

      # The series exists for an hour after the last failure. Jobs that a handler discarded on purpose are not counted.
      - alert: OrchdJobsUndone
        expr: max by (storage, queue, type) (orchd_undone_jobs) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} jobs of type {{ $labels.type }} failed and were undone in the last hour'
          description: They were cleaned up and cancelled by cancelOnFailure, and are not retried. Run `orchd errors` to see why they failed.

      - alert: OrchdJobsCrash
        expr: max by (storage) (max_over_time(orchd_crash_suspects[5m])) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} jobs were running during repeated crashes of their processes'
          description: One of them may exhaust the memory. `orchd top` shows which. Cancel it, or run its handler in a process of its own.

      # These two metrics are absent both at zero and during a gap. Their copies record a drop to zero, which distinguishes the two cases.
      - record: orchd:dead_jobs:reported
        expr: >
          max by (storage, queue, type) (orchd_dead_jobs)
          or (0 * (last_over_time(orchd:dead_jobs:reported[1d]) > 0) and on (storage) orchd_jobs)
      - record: orchd:jobs_died:reported
        expr: >
          orchd_jobs_died_total
          or (0 * (last_over_time(orchd:jobs_died:reported[1d]) > 0) and on (job, instance) orchd_storage_writable)

      # Both metrics are needed, because the gauge is capped at 10,000 and the counter misses jobs that die with their process.
      # After a gap in the metrics, every series looks new. It is ignored if the last report before the gap had the same value.
      # A series also looks new when its target gets a `storage` label, so it is compared with the same series without the label.
      - alert: OrchdJobsDie
        expr: |
          (
            max by (storage, queue, type) (orchd_dead_jobs)
            > (max by (storage, queue, type) (orchd_dead_jobs offset 15m) or max by (storage, queue, type) (orchd_dead_jobs) * 0)
            unless max by (storage, queue, type) (orchd_dead_jobs) == last_over_time(orchd:dead_jobs:reported[1d] offset 15m)
            unless max by (storage, queue, type) (
              orchd_dead_jobs{storage!=""} <= ignoring (storage) group_left () orchd_dead_jobs{storage=""} offset 15m
              unless on (storage, job, instance) orchd_jobs offset 15m
            )
            or sum by (storage, queue, type) (increase(orchd_jobs_died_total[15m])) > 0
            or sum by (storage, queue, type) (
              orchd_jobs_died_total unless orchd_jobs_died_total offset 15m
              unless orchd_jobs_died_total == ignoring (storage) group_left () orchd_jobs_died_total{storage=""} offset 15m
              unless (
                orchd_jobs_died_total == last_over_time(orchd:jobs_died:reported[1d] offset 15m)
                unless on (job, instance) process_start_time_seconds != last_over_time(process_start_time_seconds[1d] offset 15m)
              )
            )
          )
          unless on (storage, queue, type) orchd_expected_deaths
        labels: { severity: warning }
        annotations:
          summary: 'Jobs of type {{ $labels.type }} died in the last 15 minutes'
          description: 'Run `orchd errors` to see why. Fix the cause, then run `orchd jobs retry --all --type {{ $labels.type }}`.'

      # A backlog that waits only for the queue's rate limit is no incident, unless it grows.
      - alert: OrchdJobsWait
        expr: >
          max by (storage, queue) (orchd_queue_oldest_ready_seconds) > 300
          unless on (storage, queue) max by (storage, queue) (orchd_queue_paused) == 1
          unless on (storage, queue) (orchd_queue_at_rate_limit and on (storage, queue) delta(orchd_queue_jobs{state="ready"}[5m]) <= 0)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'A job in {{ $labels.queue }} has waited for {{ $value | humanizeDuration }}'
          description: There are too few workers or none, the handlers are slow, or the rate limit is too low. `orchd top` shows which.

      # The age is missing if orchd could not find a waiting job quickly, and the alert then fires on the count alone.
      - alert: OrchdGroupsWait
        expr: >
          max by (storage, queue) (orchd_queue_jobs{state="waiting_for_slot"}) > 0
          unless on (storage, queue) max by (storage, queue) (orchd_queue_oldest_slot_wait_seconds) <= 300
          unless on (storage, queue) max by (storage, queue) (orchd_queue_paused) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} jobs in {{ $labels.queue }} are waiting for a slot in their group'
          description: >
            A group is paused, is rate limited, or receives more jobs than its limit or its rate allows. A retrying job can also block a
            group with a limit of 1. `orchd groups list {{ $labels.queue }}` shows the groups and why they wait.

      - alert: OrchdJobsUnserved
        expr: max by (storage, queue, type, reason) (orchd_unserved_jobs) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} jobs of type {{ $labels.type }} in {{ $labels.queue }} cannot run: {{ $labels.reason }}'
          description: Start workers for the queue, or deploy the handler. The jobs will then start automatically.

      - alert: OrchdSchedulesOverdue
        expr: max by (storage, type) (orchd_schedules_overdue) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} schedules of type {{ $labels.type }} are overdue'
          description: No process has their handler and workers for their queue. `orchd schedules` lists them.

      - alert: OrchdQueuePaused
        expr: max by (storage, queue) (orchd_queue_paused) == 1
        for: 1h
        labels: { severity: info }
        annotations:
          summary: 'The queue {{ $labels.queue }} has been paused for an hour'
          description: 'Run `orchd resume {{ $labels.queue }}` to resume it.'

      - alert: OrchdWorkersHang
        expr: orchd_workers_healthy < orchd_workers_configured
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has workers that are not responding'
          description: Some handlers are hanging. Find their job types in the logs, and set timeoutMs for them.

      - alert: OrchdProcessMissing
        expr: max by (storage) (orchd_processes{state="missing"}) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} processes with workers have stopped sending heartbeats'
          description: They were killed, are frozen or cannot reach the storage. `orchd processes` lists them, and `dismiss` removes one.

# Alerts for Prometheus, on what /metrics of orchd tells. Name this file in `rule_files`; the times and limits are a beginning.
#
# Processes that share a storage tell the same of its jobs, hence `max by`.
groups:
  - name: orchd
    rules:
      - alert: OrchdIsMissing
        expr: absent(orchd_jobs)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: No orchd tells its figures
          description: Nothing runs, or Prometheus has no token for /metrics.

      - alert: OrchdTakesNoJobs
        expr: orchd_storage_writable == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} takes no jobs'
          description: The disk is full, or Redis or PostgreSQL is away. GET /readyz says which.

      - alert: OrchdDiskFills
        expr: orchd_storage_disk_free_bytes < 1e9 or predict_linear(orchd_storage_disk_free_bytes[3h], 12 * 3600) < 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'The disk of {{ $labels.instance }} is full soon: {{ $value | humanize1024 }}B are left or will be in 12 hours'
          description: Make room, or have orchd forget more jobs (--keep-finished, --keep-dead-ms).

      # The gauge stops at 10,000; the counter misses jobs that die with their process.
      - alert: OrchdJobsDie
        expr: >
          max by (queue, type) (orchd_dead_jobs)
          > (max by (queue, type) (orchd_dead_jobs offset 15m) or max by (queue, type) (orchd_dead_jobs) * 0)
          or sum by (queue, type) (increase(orchd_jobs_died_total[15m])) > 0
          or sum by (queue, type) (orchd_jobs_died_total unless orchd_jobs_died_total offset 15m)
        labels: { severity: warning }
        annotations:
          summary: 'Jobs of type {{ $labels.type }} died in the last 15 minutes'
          description: '`orchd errors` says of what. Mend it, then `orchd jobs retry --all --type {{ $labels.type }}`.'

      - alert: OrchdJobsWait
        expr: max by (queue) (orchd_queue_oldest_ready_seconds) > 300 unless on (queue) max by (queue) (orchd_queue_paused) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'A job in {{ $labels.queue }} has waited for {{ $value | humanizeDuration }}'
          description: There is more work than workers, or handlers are slow. `orchd top` shows which.

      - alert: OrchdJobsUnserved
        expr: max by (queue, type, reason) (orchd_unserved_jobs) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} jobs of type {{ $labels.type }} in {{ $labels.queue }} wait for what is not there: {{ $labels.reason }}'
          description: Start workers for the queue, or deploy the handler. The jobs run as soon as it is there.

      - alert: OrchdSchedulesOverdue
        expr: max by (type) (orchd_schedules_overdue) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} schedules of type {{ $labels.type }} do not run'
          description: No process has their handler and workers for their queue. `orchd schedules` names them.

      - alert: OrchdQueuePaused
        expr: max by (queue) (orchd_queue_paused) == 1
        for: 1h
        labels: { severity: info }
        annotations:
          summary: 'The queue {{ $labels.queue }} has been paused for an hour'
          description: '`orchd resume {{ $labels.queue }}` lets its jobs run.'

      - alert: OrchdWorkersHang
        expr: orchd_workers_healthy < orchd_workers_configured
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has workers that do not work'
          description: Handlers have hung. Set timeoutMs, and look at the log for the types.

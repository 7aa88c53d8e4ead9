# For `promtool test rules`: a quiet hour, then all that can go wrong. `ALERTS` holds what fires.
rule_files: [../deploy/alerts.yaml]
evaluation_interval: 1m
tests:
  - name: a service that works, with dead jobs of yesterday and a queue that was paused for its backlog
    interval: 1m
    input_series:
      - { series: 'orchd_jobs{state="dead"}', values: '7x180' }
      - { series: 'orchd_storage_writable{instance="a"}', values: '1x180' }
      - { series: 'orchd_storage_disk_free_bytes{instance="a"}', values: '5e10-1e6x180' }
      - { series: 'orchd_storage_oldest_hint_seconds{instance="a"}', values: '0.2x180' }
      - { series: 'orchd_storage_oldest_snapshot_seconds{instance="a"}', values: '0x60 0+60x45 0x75' }
      - { series: 'orchd_dead_jobs{queue="default",type="mail"}', values: '7x180' }
      - { series: 'orchd_queue_oldest_ready_seconds{queue="default"}', values: '2x180' }
      - { series: 'orchd_queue_oldest_ready_seconds{queue="slow"}', values: '0+60x180' }
      - { series: 'orchd_queue_paused{queue="slow"}', values: '0x125 1x55' }
      - { series: 'orchd_queue_paused{queue="default"}', values: '0x180' }
      - { series: 'orchd_workers_configured{instance="a"}', values: '16x180' }
      - { series: 'orchd_workers_healthy{instance="a"}', values: '16x20 15x5 16x155' }
    promql_expr_test:
      # For five minutes a worker was silent: that passes.
      - { expr: 'ALERTS{alertname="OrchdWorkersHang",alertstate="firing"}', eval_time: 24m, exp_samples: [] }
      - {
          expr: 'count by (alertname, queue) (ALERTS{alertstate="firing"})',
          eval_time: 100m,
          exp_samples: [{ labels: '{alertname="OrchdJobsWait", queue="slow"}', value: 1 }],
        }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 170m, exp_samples: [] }

  - name: dead jobs fill one of two storages
    interval: 1m
    input_series:
      - { series: 'orchd_storage_memory_used_ratio{storage="a"}', values: '0.8x10' }
      - { series: 'orchd_storage_memory_used_ratio{storage="b"}', values: '0.74x10' }
      - { series: 'orchd_jobs{storage="a",state="dead"}', values: '900x10' }
      - { series: 'orchd_jobs{storage="a",state="done"}', values: '100x10' }
      - { series: 'orchd_jobs{storage="b",state="ready"}', values: '5000x10' }
    alert_rule_test:
      - alertname: OrchdStorageFills
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, storage: a }
            exp_annotations:
              summary: The storage uses 80% of its memory limit
              description: Most jobs are dead. Delete dead jobs and set --keep-dead-ms, drain the backlog, or raise the limit. `orchd top` has the commands.

  - name: a night on which everything breaks
    interval: 1m
    input_series:
      - { series: 'orchd_jobs{state="dead"}', values: '0x180' }
      - { series: 'orchd_storage_writable{instance="a"}', values: '1x60 0x120' }
      - { series: 'orchd_storage_disk_free_bytes{instance="a"}', values: '5e10-5e8x90 0x90' }
      - { series: 'orchd_storage_oldest_hint_seconds{instance="a"}', values: '0+60x180' }
      - { series: 'orchd_storage_oldest_snapshot_seconds{instance="a"}', values: '0+60x180' }
      - { series: 'orchd_dead_jobs{queue="default",type="mail"}', values: '_x170 1+100x10' }
      - { series: 'orchd_unserved_jobs{queue="default",type="old",reason="no_handler",instance="a"}', values: '3x180' }
      - { series: 'orchd_queue_oldest_ready_seconds{queue="default"}', values: '0+60x180' }
      - { series: 'orchd_queue_paused{queue="forgotten"}', values: '1x180' }
      - { series: 'orchd_workers_configured{instance="a"}', values: '16x180' }
      - { series: 'orchd_workers_healthy{instance="a"}', values: '4x180' }
      - { series: 'orchd_schedules_overdue{type="report"}', values: '2x180' }
      - { series: 'orchd_processes{state="missing"}', values: '0x170 1x10' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 175m
        exp_samples:
          - { labels: '{alertname="OrchdTakesNoJobs"}', value: 1 }
          - { labels: '{alertname="OrchdDiskFills"}', value: 1 }
          - { labels: '{alertname="OrchdWaitingJobsStuck"}', value: 1 }
          - { labels: '{alertname="OrchdOldSnapshot"}', value: 1 }
          - { labels: '{alertname="OrchdJobsDie"}', value: 1 }
          - { labels: '{alertname="OrchdJobsWait"}', value: 1 }
          - { labels: '{alertname="OrchdJobsUnserved"}', value: 1 }
          - { labels: '{alertname="OrchdQueuePaused"}', value: 1 }
          - { labels: '{alertname="OrchdSchedulesOverdue"}', value: 1 }
          - { labels: '{alertname="OrchdWorkersHang"}', value: 1 }
          - { labels: '{alertname="OrchdProcessMissing"}', value: 1 }
      # Before the disk is full it is known that it will be.
      - { expr: 'count(ALERTS{alertname="OrchdDiskFills",alertstate="firing"})', eval_time: 50m, exp_samples: [{ labels: '{}', value: 1 }] }

  - name: jobs die where 10,000 are dead already
    interval: 1m
    input_series:
      - { series: 'orchd_dead_jobs{queue="default",type="mail"}', values: '10000x180' }
      - { series: 'orchd_jobs_died_total{queue="default",type="mail"}', values: '_x60 5x60 9x60' }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertname="OrchdJobsDie"})', eval_time: 65m, exp_samples: [{ labels: '{}', value: 1 }] }
      - { expr: 'count(ALERTS{alertname="OrchdJobsDie"})', eval_time: 100m, exp_samples: [] }
      - { expr: 'count(ALERTS{alertname="OrchdJobsDie"})', eval_time: 125m, exp_samples: [{ labels: '{}', value: 1 }] }

  - name: a rate limit and discarded jobs are only excused while they are harmless
    interval: 1m
    input_series:
      - { series: 'orchd_jobs{state="dead"}', values: '0+1x60' }
      - { series: 'orchd_queue_oldest_ready_seconds{queue="mail"}', values: '0+60x60' }
      - { series: 'orchd_queue_at_rate_limit{queue="mail"}', values: '1x60' }
      - { series: 'orchd_queue_jobs{queue="mail",state="ready"}', values: '9000-60x30 7200+60x30' }
      - { series: 'orchd_dead_jobs{queue="mail",type="mail"}', values: '0+1x60' }
      - { series: 'orchd_expected_deaths{queue="mail",type="mail"}', values: '0+1x30 stale' }
    promql_expr_test:
      - { expr: 'ALERTS', eval_time: 30m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 60m
        exp_samples:
          - { labels: '{alertname="OrchdJobsDie"}', value: 1 }
          - { labels: '{alertname="OrchdJobsWait"}', value: 1 }

  - name: jobs wait for a slot in their group
    interval: 1m
    input_series:
      - { series: 'orchd_queue_jobs{queue="blocked",state="waiting_for_slot"}', values: '40x30' }
      - { series: 'orchd_queue_oldest_slot_wait_seconds{queue="blocked"}', values: '0+60x30' }
      - { series: 'orchd_queue_jobs{queue="busy",state="waiting_for_slot"}', values: '900x30' }
      - { series: 'orchd_queue_oldest_slot_wait_seconds{queue="busy"}', values: '20x30' }
      - { series: 'orchd_queue_jobs{queue="no-age",state="waiting_for_slot"}', values: '_x10 7x20' }
      - { series: 'orchd_queue_jobs{queue="paused",state="waiting_for_slot"}', values: '40x30' }
      - { series: 'orchd_queue_oldest_slot_wait_seconds{queue="paused"}', values: '0+60x30' }
      - { series: 'orchd_queue_paused{queue="paused"}', values: '1x30' }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="OrchdGroupsWait",alertstate="firing"}', eval_time: 9m, exp_samples: [] }
      - expr: count by (queue) (ALERTS{alertname="OrchdGroupsWait",alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{queue="blocked"}', value: 1 }
          - { labels: '{queue="no-age"}', value: 1 }

  - name: a provider has a hiccup, and later an outage
    interval: 1m
    input_series:
      - { series: 'orchd_failing_runs_ratio{queue="default",type="order",instance="a"}', values: '_x10 0.4 0.3 stale _x17 1x20' }
      - { series: 'orchd_failing_runs_ratio{queue="default",type="order",instance="b"}', values: '_x30 1x20' }
    promql_expr_test:
      - { expr: 'max_over_time(ALERTS{alertname="OrchdRunsFail",alertstate="firing"}[30m])', eval_time: 30m, exp_samples: [] }
      - expr: count by (type) (ALERTS{alertname="OrchdRunsFail",alertstate="firing"})
        eval_time: 34m
        exp_samples: [{ labels: '{type="order"}', value: 1 }]

  - name: one run is briefly overdue, and later many hang while jobs expire
    interval: 1m
    input_series:
      - { series: 'orchd_overdue_runs{queue="default",type="sync",instance="a"}', values: '_x10 1 1 stale _x17 14x20' }
      - { series: 'orchd_overdue_runs{queue="default",type="sync",instance="b"}', values: '_x30 14x20' }
      - { series: 'orchd_dropped_jobs{queue="default",type="code",reason="expired"}', values: '_x35 60x15' }
    promql_expr_test:
      - { expr: 'max_over_time(ALERTS{type!="",alertstate="firing"}[30m])', eval_time: 30m, exp_samples: [] }
      - expr: count by (alertname, type) (ALERTS{type!="",alertstate="firing"})
        eval_time: 36m
        exp_samples:
          - { labels: '{alertname="OrchdRunsOverdue",type="sync"}', value: 1 }
          - { labels: '{alertname="OrchdJobsDropped",type="code"}', value: 1 }

  - name: two processes report the same undone failures for an hour
    interval: 1m
    input_series:
      - { series: 'orchd_undone_jobs{queue="default",type="order",instance="a"}', values: '_x10 36x59 stale' }
      - { series: 'orchd_undone_jobs{queue="default",type="order",instance="b"}', values: '_x10 36x59 stale' }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="OrchdJobsUndone"}', eval_time: 9m, exp_samples: [] }
      - expr: count by (type) (ALERTS{alertname="OrchdJobsUndone",alertstate="firing"})
        eval_time: 10m
        exp_samples: [{ labels: '{type="order"}', value: 1 }]
      - { expr: 'ALERTS{alertname="OrchdJobsUndone"}', eval_time: 71m, exp_samples: [] }

  - name: no orchd at all
    interval: 1m
    input_series: [{ series: 'up{job="orchd"}', values: '0x20' }]
    promql_expr_test:
      - {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: 10m,
          exp_samples: [{ labels: '{alertname="OrchdIsMissing"}', value: 1 }],
        }

  - name: a gap in the scrapes does not report old deaths
    interval: 1m
    input_series:
      - { series: 'orchd_jobs{state="dead"}', values: '1x39 stale _x19 1x30' }
      - { series: 'orchd_storage_writable', values: '1x39 stale _x19 1x30' }
      - { series: 'orchd_dead_jobs{queue="default",type="mail"}', values: '1x39 stale _x19 1x30' }
      - { series: 'orchd_jobs_died_total{queue="default",type="mail"}', values: '1x39 stale _x19 1x30' }
    promql_expr_test:
      - expr: group by (alertname, storage) (last_over_time(ALERTS{alertstate="firing"}[50m]))
        eval_time: 80m
        exp_samples:
          - { labels: '{alertname="OrchdIsMissing"}', value: 1 }

  - name: an outage is reported only as an outage
    interval: 1m
    input_series:
      - { series: 'orchd_jobs{state="dead"}', values: '1x39 stale _x19 1x30' }
      - { series: 'orchd_dead_jobs{queue="default",type="mail"}', values: '1x39 stale _x19 1x30' }
      - { series: 'orchd_storage_writable', values: '1x39 0x19 1x30' }
    promql_expr_test:
      - expr: group by (alertname, storage) (last_over_time(ALERTS{alertstate="firing"}[50m]))
        eval_time: 80m
        exp_samples:
          - { labels: '{alertname="OrchdTakesNoJobs"}', value: 1 }

  - name: a process keeps crashing before its storage opens
    interval: 1m
    input_series:
      - { series: 'orchd_storage_writable', values: '_x60 0 stale _ 0 stale _ 0 stale _ 0 stale _ 0 stale _ 0 stale _ 0 stale _' }
    promql_expr_test:
      - expr: group by (alertname, storage) (last_over_time(ALERTS{alertstate="firing"}[1m]))
        eval_time: 80m
        exp_samples:
          - { labels: '{alertname="OrchdIsMissing"}', value: 1 }

  - name: a job dies during a gap
    interval: 1m
    input_series:
      - { series: 'orchd_jobs{state="dead"}', values: '5x39 stale _x19 6x30' }
      - { series: 'orchd_dead_jobs{queue="default",type="mail"}', values: '5x39 stale _x19 6x30' }
    promql_expr_test:
      - expr: group by (alertname, storage) (last_over_time(ALERTS{alertstate="firing"}[50m]))
        eval_time: 80m
        exp_samples:
          - { labels: '{alertname="OrchdIsMissing"}', value: 1 }
          - { labels: '{alertname="OrchdJobsDie"}', value: 1 }

  - name: dead jobs are retried during a gap, and one dies again
    interval: 1m
    input_series:
      - { series: 'orchd_jobs{state="dead"}', values: '5x39 stale _x19 1x30' }
      - { series: 'orchd_dead_jobs{queue="default",type="mail"}', values: '5x39 stale _x19 1x30' }
    promql_expr_test:
      - expr: group by (alertname, storage) (last_over_time(ALERTS{alertstate="firing"}[50m]))
        eval_time: 80m
        exp_samples:
          - { labels: '{alertname="OrchdIsMissing"}', value: 1 }
          - { labels: '{alertname="OrchdJobsDie"}', value: 1 }

  - name: a dead job is retried before a gap, and another dies during it
    interval: 1m
    input_series:
      - { series: 'orchd_jobs{state="dead"}', values: '1x19 0x19 stale _x19 1x30' }
      - { series: 'orchd_dead_jobs{queue="default",type="mail"}', values: '1x19 stale _x39 1x30' }
    promql_expr_test:
      - expr: group by (alertname, storage) (last_over_time(ALERTS{alertstate="firing"}[50m]))
        eval_time: 80m
        exp_samples:
          - { labels: '{alertname="OrchdIsMissing"}', value: 1 }
          - { labels: '{alertname="OrchdJobsDie"}', value: 1 }

  - name: a process restarts during a gap, and counts as many deaths as before
    interval: 1m
    input_series:
      - { series: 'orchd_jobs{state="dead"}', values: '0x39 stale _x19 0x30' }
      - { series: 'orchd_storage_writable', values: '1x39 stale _x19 1x30' }
      - { series: 'orchd_jobs_died_total{queue="default",type="mail"}', values: '1x39 stale _x19 1x30' }
      - { series: 'process_start_time_seconds', values: '0x39 stale _x19 3000x30' }
    promql_expr_test:
      - expr: group by (alertname, storage) (last_over_time(ALERTS{alertstate="firing"}[50m]))
        eval_time: 80m
        exp_samples:
          - { labels: '{alertname="OrchdIsMissing"}', value: 1 }
          - { labels: '{alertname="OrchdJobsDie"}', value: 1 }

  - name: a process restarts before a gap, and counts as many deaths as before
    interval: 1m
    input_series:
      - { series: 'orchd_jobs{state="dead"}', values: '0x39 stale _x19 0x30' }
      - { series: 'orchd_storage_writable', values: '1x39 stale _x19 1x30' }
      - { series: 'orchd_jobs_died_total{queue="default",type="mail"}', values: '1x19 stale _x39 1x30' }
    promql_expr_test:
      - expr: group by (alertname, storage) (last_over_time(ALERTS{alertstate="firing"}[50m]))
        eval_time: 80m
        exp_samples:
          - { labels: '{alertname="OrchdIsMissing"}', value: 1 }
          - { labels: '{alertname="OrchdJobsDie"}', value: 1 }

  - name: one storage is healthy, one is not scraped, and one has an outage
    interval: 1m
    input_series:
      - { series: 'orchd_jobs{storage="a"}', values: '0x80' }
      - { series: 'orchd_jobs{storage="b"}', values: '0x39 stale' }
      - { series: 'orchd_jobs{storage="c"}', values: '0x39 stale' }
      - { series: 'orchd_storage_writable{storage="c"}', values: '1x39 0x40' }
    promql_expr_test:
      - expr: group by (alertname, storage) (last_over_time(ALERTS{alertstate="firing"}[50m]))
        eval_time: 80m
        exp_samples:
          - { labels: '{alertname="OrchdIsMissing",storage="b"}', value: 1 }
          - { labels: '{alertname="OrchdTakesNoJobs",storage="c"}', value: 1 }

  - name: the pause and the dead jobs of one storage hide nothing in another
    interval: 1m
    input_series:
      - { series: 'orchd_jobs{storage="a"}', values: '9x80' }
      - { series: 'orchd_queue_paused{storage="a",queue="default"}', values: '0x29 1x50' }
      - { series: 'orchd_dead_jobs{storage="a",queue="default",type="mail"}', values: '9x80' }
      - { series: 'orchd_dead_jobs{storage="b",queue="default",type="mail"}', values: '_x60 1x20' }
      - { series: 'orchd_queue_oldest_ready_seconds{storage="b",queue="default"}', values: '0x39 0+60x40' }
    promql_expr_test:
      - expr: group by (alertname, storage) (last_over_time(ALERTS{alertstate="firing"}[50m]))
        eval_time: 80m
        exp_samples:
          - { labels: '{alertname="OrchdJobsWait",storage="b"}', value: 1 }
          - { labels: '{alertname="OrchdJobsDie",storage="b"}', value: 1 }

  - name: a storage with old deaths gets its label between two deploys
    interval: 1m
    input_series:
      - { series: 'orchd_jobs{instance="old"}', values: '7x9 stale' }
      - { series: 'orchd_jobs{instance="a"}', values: '_x10 7x29 stale' }
      - { series: 'orchd_jobs{instance="a",storage="shop"}', values: '_x40 7x19 stale' }
      - { series: 'orchd_jobs{instance="new",storage="shop"}', values: '_x60 7x20' }
      - { series: 'orchd_dead_jobs{instance="a",queue="default",type="mail"}', values: '_x10 7x29 stale' }
      - { series: 'orchd_dead_jobs{instance="a",storage="shop",queue="default",type="mail"}', values: '_x40 7x19 stale' }
      - { series: 'orchd_dead_jobs{instance="new",storage="shop",queue="default",type="mail"}', values: '_x60 7x20' }
      - { series: 'orchd_jobs_died_total{instance="a",queue="default",type="mail"}', values: '_x10 7x29 stale' }
      - { series: 'orchd_jobs_died_total{instance="a",storage="shop",queue="default",type="mail"}', values: '_x40 7x19 stale' }
    promql_expr_test:
      - expr: group by (alertname, storage) (last_over_time(ALERTS{alertstate="firing"}[50m]))
        eval_time: 80m
        exp_samples: []

  - name: jobs die while their storage gets its label
    interval: 1m
    input_series:
      - { series: 'orchd_jobs{instance="a"}', values: '7x39 stale' }
      - { series: 'orchd_jobs{instance="a",storage="gauge"}', values: '_x40 8x40' }
      - { series: 'orchd_dead_jobs{instance="a",queue="default",type="mail"}', values: '7x39 stale' }
      - { series: 'orchd_dead_jobs{instance="a",storage="gauge",queue="default",type="mail"}', values: '_x40 8x40' }
      - { series: 'orchd_jobs_died_total{instance="b",queue="default",type="mail"}', values: '7x39 stale' }
      - { series: 'orchd_jobs_died_total{instance="b",storage="counter",queue="default",type="mail"}', values: '_x40 8x40' }
    promql_expr_test:
      - expr: group by (alertname, storage) (last_over_time(ALERTS{alertstate="firing"}[50m]))
        eval_time: 80m
        exp_samples:
          - { labels: '{alertname="OrchdJobsDie",storage="gauge"}', value: 1 }
          - { labels: '{alertname="OrchdJobsDie",storage="counter"}', value: 1 }

  - name: one of two storages gets a label, and the other one stops later
    interval: 1m
    input_series:
      - { series: 'orchd_jobs{instance="a"}', values: '0x39 stale' }
      - { series: 'orchd_jobs{instance="a",storage="shop"}', values: '_x40 0x40' }
      - { series: 'orchd_jobs{instance="b"}', values: '0x59 stale' }
    promql_expr_test:
      - expr: group by (alertname, storage) (last_over_time(ALERTS{alertstate="firing"}[50m]))
        eval_time: 80m
        exp_samples:
          - { labels: '{alertname="OrchdIsMissing"}', value: 1 }

  - name: a target serves two storages, and neither hides the problems of the other
    interval: 1m
    input_series:
      - { series: 'orchd_jobs{instance="a"}', values: '7x39 stale' }
      - { series: 'orchd_jobs{instance="a",storage="shop"}', values: '0x34 1x15' }
      - { series: 'orchd_dead_jobs{instance="a",queue="default",type="mail"}', values: '7x39 stale' }
      - { series: 'orchd_dead_jobs{instance="a",storage="shop",queue="default",type="mail"}', values: '_x35 1x15' }
    promql_expr_test:
      - expr: group by (alertname, storage) (ALERTS{alertstate="firing"})
        eval_time: 48m
        exp_samples:
          - { labels: '{alertname="OrchdIsMissing"}', value: 1 }
          - { labels: '{alertname="OrchdJobsDie",storage="shop"}', value: 1 }

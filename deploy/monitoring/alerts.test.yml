# promtool test rules alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 15s
tests:
  - name: a restart of less than a minute raises nothing
    interval: 15s
    input_series:
      - { series: 'up{job="ottla",instance="a"}', values: '1x8 0 0 0 1x20' }
      - { series: 'ottla_leaderless_partitions{instance="b"}', values: '0x8 5 5 5 0x20' }
      - { series: 'ottla_under_min_isr_partitions{instance="b"}', values: '0x8 5 5 5 0x20' }
      - { series: 'ottla_under_replicated_partitions{instance="b"}', values: '0x8 5 5 5 5 5 5 0x17' }
      - { series: 'ottla_active_controller{instance="a"}', values: '1x8 _ _ _ 0x20' }
      - { series: 'ottla_active_controller{instance="b"}', values: '0x8 0 1 1 1x20' }
      - { series: 'ottla_unclean_elections_total{instance="b"}', values: '0x32' }
    alert_rule_test:
      - { eval_time: 2m45s, alertname: OttlaBrokerDown }
      - { eval_time: 2m45s, alertname: OttlaLeaderless }
      - { eval_time: 2m45s, alertname: OttlaUnderMinIsr }
      - { eval_time: 2m45s, alertname: OttlaControllers }
      - { eval_time: 4m, alertname: OttlaUnderReplicated }
      - { eval_time: 4m, alertname: OttlaUncleanElection }
  - name: a broker that stays away, and a partition without a leader, page somebody
    interval: 15s
    input_series:
      - { series: 'up{job="ottla",instance="a"}', values: '1x4 0x20' }
      - { series: 'ottla_leaderless_partitions{instance="b"}', values: '0x4 5x20' }
    alert_rule_test:
      - eval_time: 3m
        alertname: OttlaBrokerDown
        exp_alerts:
          - exp_labels: { severity: page, job: ottla, instance: a }
            exp_annotations:
              summary: Broker a is unreachable
              action: Check the broker's log, and restart the broker. Other replicas serve its partitions in the meantime.
              runbook: docs/reference/problems.md#a-broker-is-down-or-unreachable
      - eval_time: 3m
        alertname: OttlaLeaderless
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "Partitions are offline: they have no leader"
              action: Start the brokers that host their replicas. If they are running, check their logs for stale or missing data. The console lists the partitions, and says whether an election will follow.
              runbook: docs/operate/troubleshooting.md#offline-partitions-and-unclean-leader-election
  - name: a broker that is down is reported, although its host responds
    interval: 15s
    input_series:
      - { series: 'ottla_host_broker_up{instance="a",broker="1"}', values: '1x24' }
      - { series: 'ottla_host_broker_up{instance="a",broker="1001"}', values: '1x4 0x20' }
    alert_rule_test:
      - eval_time: 3m
        alertname: OttlaBrokerDown
        exp_alerts:
          - exp_labels: { severity: page, instance: a, broker: "1001" }
            exp_annotations:
              summary: Broker 1001 on a is unreachable
              action: Check the broker's log, and restart the broker. Other replicas serve its partitions in the meantime.
              runbook: docs/reference/problems.md#a-broker-is-down-or-unreachable
  - name: a stuck group alerts although its coordinator keeps moving, and an expired group or a dead job does not
    interval: 1m
    input_series:
      - { series: 'ottla_group_stuck{instance="a",consumergroup="still",topic="t",partition="0"}', values: '1 1 stale _ _ _ 1 1' }
      - { series: 'ottla_group_stuck{instance="b",consumergroup="still",topic="t",partition="0"}', values: '_ _ _ 1 1 stale' }
      - { series: 'ottla_group_stuck{instance="a",consumergroup="expired",topic="t",partition="0"}', values: '1 1 stale' }
      - { series: 'ottla_group_lag_seconds{instance="a",consumergroup="still"}', values: '960 1020 stale _ _ _ 1320 1380' }
      - { series: 'ottla_group_lag_seconds{instance="b",consumergroup="still"}', values: '_ _ _ 1140 1200 stale' }
      - { series: 'ottla_group_lag_seconds{instance="a",consumergroup="mails.retry-dead"}', values: '960+60x8' }
    alert_rule_test:
      - eval_time: 6m
        alertname: OttlaGroupStuck
        exp_alerts:
          - exp_labels: { severity: ticket, consumergroup: still, topic: t, partition: '0' }
            exp_annotations:
              summary: Group still makes no progress in t, partition 0
              action: Check the consumers' logs. A record may be failing repeatedly.
              runbook: docs/operate/troubleshooting.md#consumer-lag
      - eval_time: 6m
        alertname: OttlaGroupVeryLate
        exp_alerts:
          - exp_labels: { severity: page, consumergroup: still }
            exp_annotations:
              summary: Group still lags by 22m 0s
              action: Add consumers to the group, or find out why its consumers are slow.
              runbook: docs/operate/troubleshooting.md#consumer-lag
  - name: the alerts on groups keep the labels of their cluster, and a broker that judges no groups still reports a stuck one
    interval: 1m
    input_series:
      - { series: 'kafka_consumergroup_lag{instance="old",env="x",consumergroup="still"}', values: '5x20' }
      - { series: 'kafka_consumergroup_current_offset{instance="old",env="x",consumergroup="still"}', values: '7x20' }
      - { series: 'kafka_consumergroup_lag{instance="old",env="x",consumergroup="busy"}', values: '5x20' }
      - { series: 'kafka_consumergroup_current_offset{instance="old",env="x",consumergroup="busy"}', values: '7+1x20' }
      - { series: 'kafka_consumergroup_lag{instance="new",env="x",consumergroup="before-marker"}', values: '1x20' }
      - { series: 'kafka_consumergroup_current_offset{instance="new",env="x",consumergroup="before-marker"}', values: '7x20' }
      - { series: 'ottla_health_unknown{instance="new",env="x",part="groups"}', values: '0x20' }
      - { series: 'ottla_group_lag_seconds{instance="new",pod="new",env="x",consumergroup="late"}', values: '400x20' }
      - { series: 'ottla_group_lag_seconds{instance="other",pod="other",env="y",consumergroup="late"}', values: '0x20' }
    promql_expr_test:
      - expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="OttlaGroupStuck",consumergroup="still",env="x"}', value: 1 }
          - { labels: '{alertname="OttlaGroupLate",consumergroup="late",env="x"}', value: 1 }
  - name: an outage of the metadata store, an expiry, a stall, a lost partition and a failed judgement fire one alert each
    interval: 1m
    input_series:
      - { series: 'ottla_background_task_failures{instance="a",task="metadata-store"}', values: '1x20' }
      - { series: 'ottla_background_task_failures{instance="b",task="metadata-store"}', values: '1x20' }
      - { series: 'ottla_background_task_failures{instance="a",task="log-deletion"}', values: '1x20' }
      - { series: 'ottla_active_controller{instance="a"}', values: '0x20' }
      - { series: 'ottla_background_task_failures{instance="c",task="certificate-expiry"}', values: '1x20' }
      - { series: 'ottla_background_task_failures{instance="c",task="process-stall"}', values: '1x20' }
      - { series: 'ottla_background_task_failures{instance="d",task="process-stall"}', values: '0x7 1x3 0x10' }
      - { series: 'ottla_leaderless_partitions{instance="c"}', values: '0x20' }
      - { series: 'ottla_problem{instance="c",kind="no-leader"}', values: '1x20' }
      - { series: 'ottla_health_unknown{instance="c",part="groups"}', values: '3x20' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="OttlaMetadataStoreDown"}', value: 1 }
          - { labels: '{alertname="OttlaCertificateExpiresNow"}', value: 1 }
          - { labels: '{alertname="OttlaBrokerStalled"}', value: 1 }
          - { labels: '{alertname="OttlaLeaderless"}', value: 1 }
          - { labels: '{alertname="OttlaHealthUnknown"}', value: 1 }
  - name: a failing connection between brokers pages, unless the store is down, and different settings are one ticket
    interval: 1m
    input_series:
      - { series: 'ottla_background_task_failures{instance="a",task="peer-connection"}', values: '1x30' }
      - { series: 'ottla_background_task_failures{instance="b",task="peer-connection"}', values: '1x30' }
      - { series: 'ottla_background_task_failures{instance="b",task="metadata-store"}', values: '1x30' }
      - { series: 'ottla_background_task_failures{instance="a",task="settings-differ"}', values: '1x30' }
      - { series: 'ottla_background_task_failures{instance="c",task="settings-differ"}', values: '1x30' }
      - { series: 'ottla_background_task_failures{instance="c",task="defaults-differ"}', values: '1x30' }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing",alertname!="OttlaMetadataStoreDown"})
        eval_time: 8m
        exp_samples:
          - { labels: '{alertname="OttlaPeerConnectionFailing",instance="a"}', value: 1 }
      - expr: count(ALERTS{alertstate="firing",alertname="OttlaSettingsDiffer"})
        eval_time: 25m
        exp_samples:
          - { labels: '{}', value: 1 }
  - name: keys that were never loaded page, and a failed refresh is a ticket
    interval: 1m
    input_series:
      - { series: 'ottla_background_task_failures{instance="never",task="oauth-keys"}', values: '1x10' }
      - { series: 'ottla_background_task_failures{instance="never",task="oauth-keys-missing"}', values: '1x10' }
      - { series: 'ottla_background_task_failures{instance="cached",task="oauth-keys"}', values: '1x10' }
      - { series: 'ottla_background_task_failures{instance="cached",task="oauth-keys-missing"}', values: '0x10' }
    promql_expr_test:
      - expr: count by (alertname, instance, severity) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - { labels: '{alertname="OttlaOAuthKeysMissing",instance="never",severity="page"}', value: 1 }
          - { labels: '{alertname="OttlaBackgroundTaskFailing",instance="cached",severity="ticket"}', value: 1 }
  - name: the alert on stalls ends with the problem that "ottla top" shows, and not with a failed scrape
    interval: 1m
    input_series:
      - { series: 'ottla_background_task_failures{instance="recovered",task="process-stall"}', values: '1x3 0x10' }
      - { series: 'ottla_background_task_failures{instance="recovering",task="process-stall"}', values: '1x5 0x8' }
      - { series: 'ottla_background_task_failures{instance="unscraped",task="process-stall"}', values: '1 1 stale _ 1 1 stale _ 1' }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertstate="firing"})
        eval_time: 5m30s
        exp_samples:
          - { labels: '{instance="recovering"}', value: 1 }
          - { labels: '{instance="unscraped"}', value: 1 }
      - expr: count by (instance) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - { labels: '{instance="unscraped"}', value: 1 }
  - name: the alerts on a group end with a new verdict, and not while the verdict is unknown
    interval: 1m
    input_series:
      - { series: 'ottla_group_stuck{instance="a",consumergroup="resumed",topic="t",partition="0"}', values: '1x6 stale' }
      - { series: 'ottla_group_verdict{instance="a",consumergroup="resumed",verdict="fine"}', values: '_x7 1' }
      - { series: 'ottla_group_stuck{instance="a",consumergroup="moved",topic="t",partition="0"}', values: '1x6 stale' }
      - { series: 'ottla_group_verdict{instance="a",consumergroup="moved",verdict="unknown"}', values: '_x7 1' }
      - { series: 'ottla_group_verdict{instance="a",consumergroup="reset",verdict="ahead"}', values: '1x6 stale' }
      - { series: 'ottla_group_verdict{instance="a",consumergroup="reset",verdict="catching-up"}', values: '_x7 1' }
      - { series: 'ottla_group_verdict{instance="a",consumergroup="moved",verdict="ahead"}', values: '1x6 stale' }
    promql_expr_test:
      - expr: count by (alertname, consumergroup) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples:
          - { labels: '{alertname="OttlaGroupStuck",consumergroup="moved"}', value: 1 }
          - { labels: '{alertname="OttlaGroupAhead",consumergroup="moved"}', value: 1 }
  - name: a busy broker alerts after five minutes despite a single stall, but not for a burst, and not beside the alert on stalls
    interval: 15s
    input_series:
      - { series: 'ottla_event_loop_delay_milliseconds_bucket{instance="busy",le="1"}', values: '0+100x60' }
      - { series: 'ottla_event_loop_delay_milliseconds_bucket{instance="busy",le="128"}', values: '0+100x60' }
      - { series: 'ottla_event_loop_delay_milliseconds_bucket{instance="busy",le="+Inf"}', values: '0+150x60' }
      - { series: 'ottla_background_task_failures{instance="busy",task="process-stall"}', values: '0x7 1x12 0x40' }
      - { series: 'ottla_event_loop_delay_milliseconds_bucket{instance="burst",le="1"}', values: '0+50x4 350+150x55' }
      - { series: 'ottla_event_loop_delay_milliseconds_bucket{instance="burst",le="128"}', values: '0+50x4 350+150x55' }
      - { series: 'ottla_event_loop_delay_milliseconds_bucket{instance="burst",le="+Inf"}', values: '0+150x60' }
      - { series: 'ottla_event_loop_delay_milliseconds_bucket{instance="starved",le="1"}', values: '0+100x60' }
      - { series: 'ottla_event_loop_delay_milliseconds_bucket{instance="starved",le="128"}', values: '0+100x60' }
      - { series: 'ottla_event_loop_delay_milliseconds_bucket{instance="starved",le="+Inf"}', values: '0+150x60' }
      - { series: 'ottla_background_task_failures{instance="starved",task="process-stall"}', values: '0 0 1x58' }
    promql_expr_test:
      - expr: count by (alertname, instance) (last_over_time(ALERTS{alertstate="firing"}[6m]))
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="OttlaBrokerBusy",instance="busy"}', value: 1 }
          - { labels: '{alertname="OttlaBrokerStalled",instance="starved"}', value: 1 }
  - name: a hold fires one alert for the whole cluster
    interval: 15s
    input_series:
      - { series: 'ottla_cluster_on_hold{instance="b1"}', values: '0x4 1x8' }
      - { series: 'ottla_cluster_on_hold{instance="b2"}', values: '0x4 1x8' }
    alert_rule_test:
      - { eval_time: 1m, alertname: OttlaClusterOnHold, exp_alerts: [] }
      - eval_time: 2m
        alertname: OttlaClusterOnHold
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: The cluster is on hold, because the metadata in etcd or PostgreSQL is lost or older than a broker's disk
              action: Check metadata.store for a typo. If there is none, start all brokers, and run "ottla cluster recover".
              runbook: docs/operate/recover-metadata.md
  - name: a background task that keeps failing fires an alert, and a brief failure does not
    interval: 15s
    input_series:
      - { series: 'ottla_background_task_failures{instance="b1",task="link"}', values: '1x60' }
      - { series: 'ottla_background_task_failures{instance="b1",task="replication"}', values: '1x4 0x56' }
    alert_rule_test:
      - eval_time: 6m
        alertname: OttlaBackgroundTaskFailing
        exp_alerts:
          - exp_labels: { severity: ticket, instance: b1, task: link }
            exp_annotations:
              summary: The background task link is failing on b1
              action: See the error in "ottla top" or in the console.
              runbook: docs/operate/monitoring.md#background-tasks
  - name: a copy that has stopped, and one that is late, are told
    interval: 15s
    input_series:
      - { series: 'ottla_mirror_failed_partitions{link="old",topic="orders"}', values: '2x60' }
      - { series: 'ottla_mirror_lag_seconds{link="old",topic="bills"}', values: '600x60' }
      - { series: 'ottla_mirror_lag_seconds{link="old",topic="orders"}', values: '20x60' }
    alert_rule_test:
      - eval_time: 2m
        alertname: OttlaMirrorStopped
        exp_alerts:
          - exp_labels: { severity: ticket, link: old, topic: orders }
            exp_annotations:
              summary: The mirror topic orders has stopped in 2 partitions
              action: See "ottla link describe old".
              runbook: docs/operate/migration.md
      - eval_time: 6m
        alertname: OttlaMirrorLate
        exp_alerts:
          - exp_labels: { severity: ticket, link: old, topic: bills }
            exp_annotations:
              summary: The mirror topic bills lags by 10m 0s
              action: Check the network connection to the source cluster, and whether a broker in this cluster is overloaded.
              runbook: docs/operate/migration.md
  - name: a program that cannot log in is told, and a few wrong passwords are not
    interval: 15s
    input_series:
      - { series: 'ottla_authentications_total{instance="a",outcome="refused"}', values: '0+5x60' }
      - { series: 'ottla_authentications_total{instance="a",outcome="accepted"}', values: '0+50x60' }
      - { series: 'ottla_authentications_total{instance="b",outcome="refused"}', values: '0x20 3 3 3 9x40' }
    alert_rule_test:
      - eval_time: 12m
        alertname: OttlaLoginsRefused
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a, outcome: refused }
            exp_annotations:
              summary: "a had 100 failed authentications in 5 minutes"
              action: The broker's log lists the users and addresses. A client has a wrong password or certificate, or an attacker is guessing passwords.
              runbook: docs/operate/security.md#troubleshoot-connection-errors
  - name: truncated records alert until their copy is removed, unless the topic allows unclean elections
    interval: 15s
    input_series:
      - { series: 'ottla_truncated_records_bytes{instance="a",path="/data",reason="committed"}', values: '0 500x8 0x20' }
      - { series: 'ottla_truncated_records_bytes{instance="a",path="/data",reason="unclean-election"}', values: '500x30' }
    alert_rule_test:
      - eval_time: 1m
        alertname: OttlaCommittedRecordsTruncated
        exp_alerts:
          - exp_labels: { severity: page, instance: a, path: /data, reason: committed }
            exp_annotations:
              summary: a has truncated committed records that their leader lacks, and has saved a copy
              action: The broker's log lists the saved files. Produce their records again, and remove the files. See "A replica has truncated committed records" in docs/operate/troubleshooting.md.
              runbook: docs/operate/troubleshooting.md#a-replica-has-truncated-committed-records
      - eval_time: 5m
        alertname: OttlaCommittedRecordsTruncated
  - name: a clock in doubt fires its own alert
    interval: 15s
    input_series:
      - { series: 'ottla_background_task_failures{instance="a",task="clock"}', values: '1x60' }
    alert_rule_test:
      - eval_time: 2m
        alertname: OttlaClockInDoubt
        exp_alerts:
          - exp_labels: { severity: page, instance: a, task: clock }
            exp_annotations:
              summary: a doubts its clock, which has jumped or disagrees with the other brokers
              action: Correct a wrong clock. After a downtime, this alert ends within an hour. See "Wrong clocks" in docs/operate/storage.md.
              runbook: docs/operate/storage.md#wrong-clocks
      - eval_time: 10m
        alertname: OttlaBackgroundTaskFailing
        exp_alerts: []
  - name: an overloaded broker is named, whether or not its host has other brokers
    interval: 15s
    input_series:
      - { series: 'ottla_event_loop_delay_milliseconds_bucket{instance="a",le="1"}', values: '0+100x60' }
      - { series: 'ottla_event_loop_delay_milliseconds_bucket{instance="a",le="128"}', values: '0+100x60' }
      - { series: 'ottla_event_loop_delay_milliseconds_bucket{instance="a",le="+Inf"}', values: '0+150x60' }
      - { series: 'ottla_event_loop_delay_milliseconds_bucket{instance="b",broker="2",le="1"}', values: '0+150x60' }
      - { series: 'ottla_event_loop_delay_milliseconds_bucket{instance="b",broker="2",le="128"}', values: '0+150x60' }
      - { series: 'ottla_event_loop_delay_milliseconds_bucket{instance="b",broker="2",le="+Inf"}', values: '0+150x60' }
      - { series: 'ottla_event_loop_delay_milliseconds_bucket{instance="b",broker="1002",le="1"}', values: '0+148x60' }
      - { series: 'ottla_event_loop_delay_milliseconds_bucket{instance="b",broker="1002",le="128"}', values: '0+148x60' }
      - { series: 'ottla_event_loop_delay_milliseconds_bucket{instance="b",broker="1002",le="+Inf"}', values: '0+150x60' }
    alert_rule_test:
      - eval_time: 12m
        alertname: OttlaBrokerBusy
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a }
            exp_annotations:
              summary: "a is near its limit: its event loop delay is 128 ms"
              action: &more-brokers A broker uses one core. If its host has idle cores, run more brokers on the host (docs/operate/hosts.md), and otherwise add a host. If "ottla top" shows other brokers as idle, run "ottla cluster balance" first.
              runbook: docs/operate/monitoring.md#how-busy-a-broker-is
          - exp_labels: { severity: ticket, instance: b, broker: "1002" }
            exp_annotations:
              summary: "Broker 1002 on b is near its limit: its event loop delay is 128 ms"
              action: *more-brokers
              runbook: docs/operate/monitoring.md#how-busy-a-broker-is
  - name: a balancer that is blocked for ten minutes raises a ticket
    interval: 1m
    input_series:
      - { series: 'ottla_balancer_blocked{instance="a"}', values: '0 1 1 0 1x20' }
    alert_rule_test:
      - eval_time: 12m
        alertname: OttlaBalancerBlocked
        exp_alerts: []
      - eval_time: 15m
        alertname: OttlaBalancerBlocked
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a }
            exp_annotations:
              summary: The balancer cannot restore the replicas of a failed broker, relieve a disk, or reach the cluster
              action: Run "ottla cluster balancer" for the reason and the remedy.
              runbook: docs/operate/balancer.md
  - name: lost records and lost redundancy get tickets, and a late group pages unless it is catching up steadily
    interval: 1m
    input_series:
      - { series: 'ottla_background_task_failures{instance="a",task="metadata-member"}', values: '1x10' }
      - { series: 'ottla_background_task_failures{instance="b",task="metadata-member"}', values: '1x10' }
      - { series: 'ottla_background_task_failures{instance="a",task="outdated-client"}', values: '1x10' }
      - { series: 'ottla_problem{kind="group-records-expired",subject="analytics"}', values: '1x10' }
      - { series: 'ottla_problem{kind="group-records-dropped",subject="mails"}', values: '1x10' }
      - { series: 'ottla_problem{kind="group-unsubscribed",subject="mailer"}', values: '1x10' }
      - { series: 'ottla_group_lag_seconds{instance="a",consumergroup="steady"}', values: '2000x10' }
      - { series: 'ottla_group_verdict{instance="a",consumergroup="steady",verdict="catching-up"}', values: '1x10' }
      - { series: 'ottla_group_lag_seconds{instance="a",consumergroup="wavering"}', values: '2000x10' }
      - { series: 'ottla_group_verdict{instance="a",consumergroup="wavering",verdict="behind"}', values: '1 stale 1 stale 1 stale 1 stale' }
      - { series: 'ottla_group_verdict{instance="a",consumergroup="wavering",verdict="catching-up"}', values: '_ 1 stale 1 stale 1 stale 1' }
    promql_expr_test:
      - expr: count by (alertname, severity, consumergroup) (ALERTS{alertstate="firing",alertname!="OttlaGroupLate"})
        eval_time: 7m
        exp_samples:
          - { labels: '{alertname="OttlaEtcdMemberDown",severity="ticket"}', value: 1 }
          - { labels: '{alertname="OttlaClientTooOld",severity="ticket"}', value: 1 }
          - { labels: '{alertname="OttlaGroupRecordsExpired",severity="ticket"}', value: 1 }
          - { labels: '{alertname="OttlaGroupRecordsDropped",severity="ticket"}', value: 1 }
          - { labels: '{alertname="OttlaGroupUnsubscribed",severity="ticket"}', value: 1 }
          - { labels: '{alertname="OttlaGroupVeryLate",severity="page",consumergroup="wavering"}', value: 1 }
  - name: a group that cannot read gets a ticket, unless that ends within minutes
    interval: 1m
    input_series:
      - { series: 'ottla_problem{kind="group-removal-loop",subject="billing"}', values: '1x15' }
      - { series: 'ottla_problem{kind="group-unassigned",subject="new-topic"}', values: '1x5 stale' }
    promql_expr_test:
      - expr: count by (alertname, subject) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples:
          - { labels: '{alertname="OttlaGroupCannotRead",subject="billing"}', value: 1 }
  - name: a slow disk is one alert, with its directory and its fsync time
    interval: 15s
    input_series:
      - { series: 'ottla_disk_sync_seconds{job="ottla",instance="a",path="/data",state="slow"}', values: '0.3x40' }
      - { series: 'ottla_background_task_failures{job="ottla",instance="a",task="disk-slow"}', values: '1x40' }
      - { series: 'ottla_under_replicated_partitions{job="ottla",instance="b"}', values: '5x40' }
    promql_expr_test:
      - expr: count by (alertname, path) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples: [{ labels: '{alertname="OttlaDiskSlow",path="/data"}', value: 1 }]
  - name: a failed disk is one alert, even if no log is offline
    interval: 15s
    input_series:
      - { series: 'ottla_disk_sync_seconds{job="ottla",instance="a",path="/data",state="failed"}', values: '0x40' }
      - { series: 'ottla_offline_partitions{job="ottla",instance="a"}', values: '0x40' }
      - { series: 'ottla_log_sync_failures_total{job="ottla",instance="a"}', values: '0+1x40' }
      - { series: 'ottla_journal_errors_total{job="ottla",instance="a",path="/data"}', values: '0+1x40' }
      - { series: 'ottla_background_task_failures{job="ottla",instance="a",task="journal"}', values: '1x40' }
      - { series: 'ottla_under_replicated_partitions{job="ottla",instance="b"}', values: '5x40' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples: [{ labels: '{alertname="OttlaLogFailed"}', value: 1 }]
  - name: a backup job that has stopped or never ran gets a ticket, as does a dead monitor, and a healthy job gets none
    interval: 1m
    input_series:
      - { series: 'ottla_backup_newest_timestamp_seconds{destination="healthy"}', values: '1x59 3600x59 7200x59' }
      - { series: 'ottla_backup_newest_timestamp_seconds{destination="stopped"}', values: '1x59 3600x119' }
      - { series: 'ottla_backup_newest_timestamp_seconds{destination="empty"}', values: '0x179' }
      - { series: 'ottla_backup_age_max_seconds{destination="healthy"}', values: '4000x179' }
      - { series: 'ottla_backup_age_max_seconds{destination="stopped"}', values: '4000x179' }
      - { series: 'ottla_backup_age_max_seconds{destination="empty"}', values: '4000x179' }
      - { series: 'up{job="ottla-backup",instance="a"}', values: '1x179' }
      - { series: 'up{job="ottla-backup",instance="b"}', values: '1x119 0x59' }
    promql_expr_test:
      - expr: count by (alertname, destination) (ALERTS{alertstate="firing"})
        eval_time: 119m
        exp_samples: [{ labels: '{alertname="OttlaBackupMissing",destination="empty"}', value: 1 }]
      - expr: count by (alertname, destination, instance) (ALERTS{alertstate="firing"})
        eval_time: 170m
        exp_samples:
          - { labels: '{alertname="OttlaBackupMissing",destination="empty"}', value: 1 }
          - { labels: '{alertname="OttlaBackupMissing",destination="stopped"}', value: 1 }
          - { labels: '{alertname="OttlaBackupMonitorDown",instance="b"}', value: 1 }

# Prometheus alerts for Sluice. deploy/docs/monitoring.md describes how to respond to each.
# `severity: page` means that clients are affected or soon will be; `ticket` can wait for working hours.
groups:
  - name: sluice-clients
    rules:
      - alert: SluiceNoDataNode
        expr: sum(up{job="sluice-data"}) == 0 or absent(up{job="sluice-data"})
        for: 1m
        labels: {severity: page}
        annotations:
          summary: no data node is up, so no client is served
      # The minimum count keeps a single failure on a quiet stage from paging.
      - alert: SluiceRequestsFail
        expr: >-
          sum by (api_id, stage) (rate(sluice_requests_total{status="5xx"}[5m]))
          / sum by (api_id, stage) (rate(sluice_requests_total[5m])) > 0.05
          and sum by (api_id, stage) (increase(sluice_requests_total{status="5xx"}[5m])) >= 5
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests of {{ $labels.api_id }}/{{ $labels.stage }} fail"
      - alert: SluiceRequestsSlow
        expr: histogram_quantile(0.99, sum by (api_id, stage, le) (rate(sluice_request_seconds_bucket[5m]))) > 5
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "the p99 latency of {{ $labels.api_id }}/{{ $labels.stage }} is {{ $value | humanizeDuration }}"
      - alert: SluiceConnectionsRefused
        expr: increase(sluice_connections_refused_total[5m]) > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} closes client connections because it reached a resource limit"
      - alert: SluiceHandshakesFail
        expr: >-
          sum by (instance) (rate(sluice_handshakes_failed_total[5m]))
          > sum by (instance) (rate(sluice_tls_handshakes_total[5m]))
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "most clients of {{ $labels.instance }} fail before their first request"
      - alert: SluiceClientCertificateEnds
        expr: sluice_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.file }} on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
      - alert: SluiceClientCertificateRefused
        expr: increase(sluice_tls_reloads_total{kind="refused"}[10m]) > 0 unless ignoring (kind) increase(sluice_tls_reloads_total{kind="served"}[10m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} serves an old certificate, since the new one does not match its key"
      - alert: SluiceStoredCertificateExpires
        expr: min by (kind, id) (sluice_stored_certificate_expiry_seconds{kind=~"imported|client|trust_store"}) - time() < 14 * 86400
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.id }} ({{ $labels.kind }}) expires in {{ $value | humanizeDuration }}"
      - alert: SluiceRevocationListOutdated
        expr: time() - min by (id) (sluice_stored_certificate_expiry_seconds{kind="revocation_list"}) > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "a revocation list of the trust store {{ $labels.id }} was due for an update {{ $value | humanizeDuration }} ago"
      # A certificate that lives for a few days is always close to expiry, so ACME certificates alert on their renewal.
      - alert: SluiceAcmeRenewalOverdue
        expr: time() - max by (id) (sluice_acme_renewal_seconds) > 3600
        labels: {severity: ticket}
        annotations:
          summary: "the ACME certificate {{ $labels.id }} was due to be issued {{ $value | humanizeDuration }} ago"
      - alert: SluiceAcmeCertificateExpires
        expr: >-
          max by (id) (sluice_stored_certificate_expiry_seconds{kind="acme"}) - time() < 2 * 86400
          and time() - max by (id) (sluice_acme_renewal_seconds) > 3600
        labels: {severity: page}
        annotations:
          summary: "the ACME certificate {{ $labels.id }} cannot be renewed and expires in {{ $value | humanizeDuration }}"
      - alert: SluiceTargetsUnhealthy
        expr: max by (vpc_link) (sluice_unhealthy_targets) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} backends of the VPC link {{ $labels.vpc_link }} fail their health check"
      - alert: SluiceTargetFails
        expr: >-
          sum by (vpc_link, target) (rate(sluice_target_failures_total[5m]))
          / sum by (vpc_link, target) (rate(sluice_target_requests_total[5m])) > 0.1
          and sum by (vpc_link, target) (increase(sluice_target_failures_total[5m])) >= 5
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.target }}, a backend of the VPC link {{ $labels.vpc_link }}, fails {{ $value | humanizePercentage }} of its requests"
      - alert: SluiceTargetUnresolved
        expr: increase(sluice_vpc_link_unresolved_total[5m]) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} cannot resolve a VPC link target"
      - alert: SluiceDefect
        expr: increase(sluice_request_panics_total[5m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} returned 500 because of a bug in Sluice"

  - name: sluice-data
    rules:
      - alert: SluiceNodeDown
        expr: up{job=~"sluice-.*"} == 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} ({{ $labels.job }}) is down"
      - alert: SluiceDataNodeCutOff
        expr: sluice_follow_connected == 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} cannot reach any control node; it serves its last configuration"
      # Nodes are scraped at different moments, so each is compared with the newest revision of a minute ago.
      - alert: SluiceDataNodeBehind
        expr: scalar(max(sluice_revision_number offset 1m)) - sluice_revision_number > 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is at least {{ $value }} revisions behind"
      - alert: SluiceLimitsNotShared
        expr: sluice_limits_shared == 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} enforces limits locally, because it cannot reach the leader"
      - alert: SluiceOverloaded
        expr: increase(sluice_shed_requests_total[2m]) > 0
        for: 3m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} rejects requests, because it lacks CPU time"
      - alert: SluiceApiBroken
        expr: sluice_apis_broken > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} APIs do not compile on {{ $labels.instance }}; their previous versions are served"
      - alert: SluiceDomainBroken
        expr: sluice_domains_broken > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} cannot load the settings, certificate or trust store of {{ $value }} custom domains"
      - alert: SluiceConfigurationNotCompiled
        expr: sluice_configuration_not_compiled > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} cannot apply configuration changes because of a bug in Sluice"
      - alert: SluiceAccessLogLost
        expr: increase(sluice_access_log_lost_total[5m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} drops access log lines ({{ $labels.kind }})"
      - alert: SluiceReportLost
        expr: increase(sluice_report_lost_total[5m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} drops metrics or logs before they reach the control nodes ({{ $labels.kind }})"
      - alert: SluiceTelemetryLost
        expr: increase(sluice_otlp_lost_total[5m]) > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "the OpenTelemetry receiver does not accept all {{ $labels.signal }} of {{ $labels.instance }} ({{ $labels.kind }})"

  - name: sluice-control
    rules:
      - alert: SluiceNoLeader
        expr: sum(sluice_raft_leader) != 1 or absent(sluice_raft_leader)
        for: 1m
        labels: {severity: page}
        annotations:
          summary: the control nodes have no leader, so the configuration cannot be changed; requests are still served
      - alert: SluiceElections
        expr: increase(sluice_raft_elections_total[10m]) > 3
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has seen {{ $value | humanize }} elections in ten minutes"
      - alert: SluiceClusterProblems
        expr: max(sum by (instance) (sluice_cluster_problems)) > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "`sluice cluster problems` lists {{ $value }} problems"
      - alert: SluiceBackupOverdue
        expr: min(sluice_backup_age_seconds and sluice_backup_interval_seconds > 0) > 2 * max(sluice_backup_interval_seconds) + 60
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "no scheduled backup has succeeded for {{ $value | humanizeDuration }}"
      - alert: SluiceDiskSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(sluice_raft_sync_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} takes {{ $value | humanizeDuration }} to sync its log"
      - alert: SluiceAlarmsNotJudged
        expr: time() - max(sluice_alarms_judged_seconds) > 300
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "alarms were last evaluated {{ $value | humanizeDuration }} ago"
      - alert: SluiceWebhooksGivenUp
        expr: increase(sluice_alarm_webhooks_total{kind=~"given_up|dropped"}[10m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} could not deliver an alarm webhook"
      - alert: SluiceMemberLags
        expr: >-
          sluice_raft_committed_index - sluice_raft_applied_index > 10000
          or sluice_raft_last_index - sluice_raft_committed_index > 10000
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} log entries behind"
      - alert: SluiceDiskFull
        expr: sluice_disk_free_bytes < 2e9
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk left"
      - alert: SluiceNodeCertificateEnds
        expr: sluice_certificate_expires_seconds - time() < 20 * 86400
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has not renewed its certificate, which expires in {{ $value | humanizeDuration }}"

# The unit tests of packaging/etcdops-alerts.yaml, for `promtool test rules`.
rule_files: [../../../packaging/etcdops-alerts.yaml]
evaluation_interval: 1m
tests:
  - name: a sound cluster with a notice and an ignored problem raises nothing
    interval: 1m
    input_series:
      - {series: etcdops_look_timestamp_seconds, values: 0+60x60}
      - {series: 'etcdops_cluster_state{cluster="a"}', values: 0x60}
      - {series: 'etcdops_cluster_checks_incomplete{cluster="a"}', values: 0x10 1x5 0x45}
      - {series: 'etcdops_problem{cluster="a", code="keys-lost", severity="critical", ignored="true"}', values: 1x60}
      - {series: 'etcdops_problem{cluster="a", code="member-slow", severity="notice", ignored="false"}', values: 1x60}
      - {series: 'etcdops_backup_newest_timestamp_seconds{cluster="a"}', values: 0x60}
      - {series: 'etcdops_member_certificate_expiry_timestamp_seconds{cluster="a", member="m"}', values: 900000x60}
      - {series: 'etcdops_job_failures{cluster="a", task="backup", owner="b"}', values: 2x60}
      - {series: 'etcdops_problem{cluster="a", code="job-failed", severity="warning", ignored="true"}', values: 1x60}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}
  - name: each fault raises its alert
    interval: 1m
    input_series:
      - {series: etcdops_look_timestamp_seconds, values: 0x60}
      - {series: 'etcdops_cluster_state{cluster="a"}', values: 2x60}
      - {series: 'etcdops_cluster_state{cluster="b"}', values: 3x60}
      - {series: 'etcdops_cluster_checks_incomplete{cluster="c"}', values: 1x60}
      - {series: 'etcdops_problem{cluster="c", code="split-brain", severity="critical", ignored="false"}', values: 1x60}
      - {series: 'etcdops_problem{cluster="c", code="backup-old", severity="warning", ignored="false"}', values: 1x60}
      - {series: 'etcdops_backup_newest_timestamp_seconds{cluster="d"}', values: -260000x60}
      - {series: 'etcdops_member_certificate_expiry_timestamp_seconds{cluster="e", member="m"}', values: 200000x60}
      - {series: 'etcdops_problem{cluster="f", code="job-missed", severity="warning", ignored="false"}', values: _x44 1}
      - {series: 'etcdops_problem{cluster="g", code="job-failed", severity="warning", ignored="false"}', values: _x44 1}
      - {series: 'etcdops_job_failures{cluster="g", task="backup", owner="b"}', values: 2x60}
    promql_expr_test:
      - expr: count by (alertname, cluster, severity) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples:
          - {labels: '{alertname="EtcdNoQuorum", cluster="a", severity="critical"}', value: 1}
          - {labels: '{alertname="EtcdStateUnknown", cluster="b", severity="critical"}', value: 1}
          - {labels: '{alertname="EtcdCriticalProblem", cluster="c", severity="critical"}', value: 1}
          - {labels: '{alertname="EtcdProblem", cluster="c", severity="warning"}', value: 1}
          - {labels: '{alertname="EtcdChecksIncomplete", cluster="c", severity="warning"}', value: 1}
          - {labels: '{alertname="EtcdJobStopped", cluster="f", severity="critical"}', value: 1}
          - {labels: '{alertname="EtcdJobStopped", cluster="g", severity="critical"}', value: 1}
          - {labels: '{alertname="EtcdBackupVeryOld", cluster="d", severity="critical"}', value: 1}
          - {labels: '{alertname="EtcdCertificateExpiresSoon", cluster="e", severity="critical"}', value: 1}
          - {labels: '{alertname="EtcdopsNotRunning", severity="warning"}', value: 1}

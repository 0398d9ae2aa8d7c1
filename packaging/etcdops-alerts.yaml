# Prometheus alert rules for the metrics of `etcdops health -o prometheus`.
groups:
  - name: etcdops
    rules:
      - alert: EtcdNoQuorum
        expr: etcdops_cluster_state == 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }} has no quorum"
      - alert: EtcdStateUnknown
        expr: etcdops_cluster_state == 3
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }} does not respond, or rejects the login"
      - alert: EtcdCriticalProblem
        expr: etcdops_problem{severity="critical", ignored="false"} > 0
        for: 2m
        annotations:
          summary: "{{ $labels.cluster }} has the problem {{ $labels.code }}"
      # This includes an old or missing backup, and a certificate that expires within 30 days.
      - alert: EtcdProblem
        expr: etcdops_problem{severity="warning", ignored="false"} > 0
        for: 15m
        annotations:
          summary: "{{ $labels.cluster }} has the problem {{ $labels.code }}"
      - alert: EtcdChecksIncomplete
        expr: etcdops_cluster_checks_incomplete > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Some checks of {{ $labels.cluster }} give no result"
      - alert: EtcdJobStopped
        expr: >-
          etcdops_problem{code="job-missed", ignored="false"} > 0
          or etcdops_job_failures > 1 and on (cluster) etcdops_problem{code="job-failed", ignored="false"}
        labels: {severity: critical}
        annotations:
          summary: "A scheduled job of {{ $labels.cluster }} has not succeeded for two intervals"
      - alert: EtcdBackupVeryOld
        expr: time() - etcdops_backup_newest_timestamp_seconds > 3 * 86400
        labels: {severity: critical}
        annotations:
          summary: "The newest backup of {{ $labels.cluster }} is more than 3 days old"
      - alert: EtcdCertificateExpiresSoon
        expr: etcdops_member_certificate_expiry_timestamp_seconds - time() < 3 * 86400
        labels: {severity: critical}
        annotations:
          summary: "A certificate of {{ $labels.member }} in {{ $labels.cluster }} expires within 3 days"
      - alert: EtcdopsNotRunning
        expr: time() - etcdops_look_timestamp_seconds > 600 or absent(etcdops_look_timestamp_seconds)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "etcdops has not checked the clusters for 10 minutes"

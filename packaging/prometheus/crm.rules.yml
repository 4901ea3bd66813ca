# Alert rules for the metrics of 'crm metrics listen'. The codes are explained in docs/reference/problems.md.
#
# Every node reports the problems of its whole partition, so the rules aggregate by job: give each cluster a scrape job
# of its own whose name starts with "crm". The label "severity" is taken from the problem.
groups:
  - name: crm
    rules:
      - alert: CrmDaemonDown
        expr: up{job=~"crm.*"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} exports no cluster metrics"
          description: "The node, its daemon or crm-metrics is down. Run 'crm cluster status' there."

      - alert: CrmClusterUnreachable
        expr: max by (job) (up{job=~"crm.*"}) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No node of {{ $labels.job }} exports cluster metrics"
          description: "The state of the cluster is unknown. Run 'crm status' on a node."

      # It does not depend on the reason, which changes during a recovery. A minority's view counts only if no node has a better one.
      - alert: CrmServiceDown
        expr: label_replace(max by (job, service) (crm_service_up), "subject", "$1", "service", "(.*)") == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.service }} is down"
          description: "Run 'crm why {{ $labels.service }}'."

      # A virtual machine is back before any other rule fires.
      - alert: CrmNodeFenced
        expr: time() - max by (job, node) (crm_last_fencing_timestamp_seconds) < 900
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} was fenced within the last 15 minutes"
          description: "Run 'crm incident {{ $labels.node }}'."

      - alert: CrmResourceAtRisk
        expr: max by (job, code, severity, subject) (crm_problem{code=~"resource-blocked|condition-critical|data-outdated"})
        for: 1m
        annotations:
          summary: "{{ $labels.subject }}: {{ $labels.code }}"
          description: "Run 'crm cluster health' for the next step."

      - alert: CrmSplitBrainRisk
        expr: max by (job, code, severity, subject) (crm_problem{code=~"resource-multiple-active|agent-conflict|vrrp-two-masters|ticket-expired|primary-conflict|node-refused|node-duplicated"})
        annotations:
          summary: "{{ $labels.subject }}: {{ $labels.code }}"
          description: "Data may diverge. Run 'crm cluster health'."

      - alert: CrmRecoveryBlocked
        expr: max by (job, code, severity, subject) (crm_problem{code=~"no-quorum|fencing-failed|fencing-unconfirmed|fence-device-failed|resources-not-managed"})
        for: 1m
        annotations:
          summary: "{{ $labels.job }} cannot recover resources ({{ $labels.code }})"
          description: "Run 'crm cluster health' for the next step."

      # These are normal for a short time, during a start or a failover.
      - alert: CrmTransitionStuck
        expr: max by (job, code, severity, subject) (crm_problem{code=~"resource-starting|resource-probing|node-joining|node-unclean|no-coordinator"})
        for: 5m
        annotations:
          summary: "{{ $labels.job }} has reported {{ $labels.code }} for 5 minutes"
          description: "Run 'crm status' to see what the cluster is waiting for."

      - alert: CrmResourceDegraded
        expr: max by (job, code, severity, subject) (crm_problem{code=~"operation-failed|resource-left-stopped|clone-degraded|unit-enabled|resource-duplicated|vrrp-mismatch|vrrp-unavailable"})
        for: 1m
        annotations:
          summary: "{{ $labels.subject }}: {{ $labels.code }}"
          description: "Run 'crm status', fix the cause, then run 'crm resource cleanup {{ $labels.subject }}'."

      - alert: CrmNodeDegraded
        expr: max by (job, code, severity, subject) (crm_problem{code=~"node-offline|node-unresponsive|node-not-listed|link-down|clock-skew|disk-failed|disk-low|files-differ|import-outdated|internal-error|observer-failed"})
        for: 5m
        annotations:
          summary: "{{ $labels.subject }}: {{ $labels.code }}"
          description: "Run 'crm cluster health' for the next step."

      - alert: CrmProtectionDegraded
        expr: max by (job, code, severity, subject) (crm_problem{code=~"protection-lost|node-not-ready|certificate-expiring|maintenance-overdue|agent-missing|alert-failed|condition-warning|probe-failed|no-fence-device|fence-device-stopped|node-not-fenceable|watchdog|quorum-device|configuration-read-only|configuration-provisional|configuration-conflict|state-unavailable|daemon-warning"})
        for: 5m
        annotations:
          summary: "{{ $labels.job }} may not survive the next failure ({{ $labels.code }})"
          description: "Run 'crm cluster health' for the next step."

      - alert: CrmNearMiss
        expr: max by (job, code, severity, subject) (crm_problem{code=~"node-near-timeout"})
        annotations:
          summary: "{{ $labels.subject }} was silent for most of the failure timeout"
          description: "Run 'crm cluster health' for a suggested timeout."

      - alert: CrmChosenRisk
        expr: max by (job, code, severity, subject) (crm_problem{code=~"fencing-disabled|maintenance|node-maintenance|node-avoided|service-unprotected|service-files-differ|certificate-expired|protection-unknown|all-resources-stopped|all-nodes-standby|commit-unconfirmed|command-unfinished|resource-unmanaged|condition-notice"})
        for: 4h
        annotations:
          summary: "{{ $labels.job }} has reported {{ $labels.code }} for 4 hours"
          description: "An administrator chose this. If it was forgotten, 'crm cluster health' shows how to end it."

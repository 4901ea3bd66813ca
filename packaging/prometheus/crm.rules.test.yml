# promtool test rules packaging/prometheus/crm.rules.test.yml
rule_files:
  - crm.rules.yml
evaluation_interval: 1m
tests:
  - name: an outage that two nodes report is one alert, and ends with the outage
    interval: 1m
    input_series:
      - series: 'crm_service_up{job="crm",instance="n1",service="nginx"}'
        values: 0x5 1x5
      - series: 'crm_service_up{job="crm",instance="n2",service="nginx"}'
        values: 0x5 1x5
    alert_rule_test:
      - eval_time: 0m
        alertname: CrmServiceDown
        exp_alerts: []
      - eval_time: 2m
        alertname: CrmServiceDown
        exp_alerts:
          - exp_labels: {job: crm, service: nginx, severity: critical, subject: nginx}
            exp_annotations:
              summary: "nginx is down"
              description: "Run 'crm why nginx'."
      - eval_time: 7m
        alertname: CrmServiceDown
        exp_alerts: []

  - name: a fencing alerts although the node is back at once
    interval: 1m
    input_series:
      - series: 'crm_last_fencing_timestamp_seconds{job="crm",instance="n1",node="n2"}'
        values: _ 50x20
    alert_rule_test:
      - eval_time: 1m
        alertname: CrmNodeFenced
        exp_alerts:
          - exp_labels: {job: crm, node: n2, severity: warning}
            exp_annotations:
              summary: "n2 was fenced within the last 15 minutes"
              description: "Run 'crm incident n2'."
      - eval_time: 16m
        alertname: CrmNodeFenced
        exp_alerts: []

  - name: a normal failover is no outage
    interval: 1m
    input_series:
      - series: 'crm_service_up{job="crm",instance="n1",service="vip"}'
        values: 0 1x5
      - series: 'crm_problem{job="crm",instance="n1",code="resource-starting",severity="warning",subject="vip"}'
        values: _ 1 1 stale
    alert_rule_test:
      - eval_time: 1m
        alertname: CrmServiceDown
        exp_alerts: []
      - eval_time: 6m
        alertname: CrmTransitionStuck
        exp_alerts: []

  - name: a start that hangs is a warning
    interval: 1m
    input_series:
      - series: 'crm_problem{job="crm",instance="n1",code="resource-starting",severity="warning",subject="db"}'
        values: 1x10
    alert_rule_test:
      - eval_time: 4m
        alertname: CrmTransitionStuck
        exp_alerts: []
      - eval_time: 6m
        alertname: CrmTransitionStuck
        exp_alerts:
          - exp_labels: {job: crm, code: resource-starting, severity: warning, subject: db}
            exp_annotations:
              summary: "crm has reported resource-starting for 5 minutes"
              description: "Run 'crm status' to see what the cluster is waiting for."

  - name: running without fencing is a notice and no outage
    interval: 1m
    input_series:
      - series: 'crm_problem{job="crm",instance="n1",code="fencing-disabled",severity="notice",subject=""}'
        values: 1x300
    alert_rule_test:
      - eval_time: 3h
        alertname: CrmChosenRisk
        exp_alerts: []
      - eval_time: 5h
        alertname: CrmServiceDown
        exp_alerts: []
      - eval_time: 5h
        alertname: CrmProtectionDegraded
        exp_alerts: []
      - eval_time: 5h
        alertname: CrmChosenRisk
        exp_alerts:
          - exp_labels: {job: crm, code: fencing-disabled, severity: notice}
            exp_annotations:
              summary: "crm has reported fencing-disabled for 4 hours"
              description: "An administrator chose this. If it was forgotten, 'crm cluster health' shows how to end it."

  - name: a resource that is active twice alerts at once
    interval: 1m
    input_series:
      - series: 'crm_problem{job="crm",instance="n1",code="resource-multiple-active",severity="critical",subject="fs"}'
        values: 1
    alert_rule_test:
      - eval_time: 0m
        alertname: CrmSplitBrainRisk
        exp_alerts:
          - exp_labels: {job: crm, code: resource-multiple-active, severity: critical, subject: fs}
            exp_annotations:
              summary: "fs: resource-multiple-active"
              description: "Data may diverge. Run 'crm cluster health'."

  - name: failed fencing and reduced redundancy
    interval: 1m
    input_series:
      - series: 'crm_problem{job="crm",instance="n1",code="fencing-failed",severity="critical",subject="n2"}'
        values: 1x10
      - series: 'crm_problem{job="crm",instance="n1",code="operation-failed",severity="warning",subject="app"}'
        values: 2x10
      - series: 'crm_problem{job="crm",instance="n1",code="link-down",severity="warning",subject="n3"}'
        values: 1x10
      - series: 'crm_problem{job="crm",instance="n1",code="node-not-fenceable",severity="warning",subject="n4"}'
        values: 1x10
    alert_rule_test:
      - eval_time: 2m
        alertname: CrmRecoveryBlocked
        exp_alerts:
          - exp_labels: {job: crm, code: fencing-failed, severity: critical, subject: n2}
            exp_annotations:
              summary: "crm cannot recover resources (fencing-failed)"
              description: "Run 'crm cluster health' for the next step."
      - eval_time: 2m
        alertname: CrmResourceDegraded
        exp_alerts:
          - exp_labels: {job: crm, code: operation-failed, severity: warning, subject: app}
            exp_annotations:
              summary: "app: operation-failed"
              description: "Run 'crm status', fix the cause, then run 'crm resource cleanup app'."
      - eval_time: 6m
        alertname: CrmNodeDegraded
        exp_alerts:
          - exp_labels: {job: crm, code: link-down, severity: warning, subject: n3}
            exp_annotations:
              summary: "n3: link-down"
              description: "Run 'crm cluster health' for the next step."
      - eval_time: 6m
        alertname: CrmProtectionDegraded
        exp_alerts:
          - exp_labels: {job: crm, code: node-not-fenceable, severity: warning, subject: n4}
            exp_annotations:
              summary: "crm may not survive the next failure (node-not-fenceable)"
              description: "Run 'crm cluster health' for the next step."

  - name: one silent node is a warning, and all of them are critical
    interval: 1m
    input_series:
      - series: 'up{job="crm",instance="n1"}'
        values: 0x10
      - series: 'up{job="crm",instance="n2"}'
        values: 1x5 0x5
      - series: 'up{job="other",instance="n1"}'
        values: 0x10
    alert_rule_test:
      - eval_time: 4m
        alertname: CrmDaemonDown
        exp_alerts:
          - exp_labels: {job: crm, instance: n1, severity: warning}
            exp_annotations:
              summary: "n1 exports no cluster metrics"
              description: "The node, its daemon or crm-metrics is down. Run 'crm cluster status' there."
      - eval_time: 4m
        alertname: CrmClusterUnreachable
        exp_alerts: []
      - eval_time: 8m
        alertname: CrmClusterUnreachable
        exp_alerts:
          - exp_labels: {job: crm, severity: critical}
            exp_annotations:
              summary: "No node of crm exports cluster metrics"
              description: "The state of the cluster is unknown. Run 'crm status' on a node."

# For `promtool test rules`: each rule is silent through 20 good minutes, and fires within 20 bad ones.

rule_files: [../../../packaging/monitoring/prometheus-rules.yml]
tests:
  - interval: 1m
    input_series:
      - series: 'up{job="afloat",instance="n1"}'
        values: 1x20 0x20
    alert_rule_test:
      - {eval_time: 19m, alertname: AfloatUnreachable}
      - eval_time: 40m
        alertname: AfloatUnreachable
        exp_alerts:
          - exp_labels: {severity: warning, job: afloat, instance: n1}
            exp_annotations: {summary: "Prometheus cannot scrape n1", description: "Run systemctl status afloat there, and look at api.listen."}
  - interval: 1m
    input_series:
      - series: 'afloat_verdict{job="afloat",instance="n1",verdict="CRITICAL"}'
        values: 0x20 1x20
    alert_rule_test:
      - {eval_time: 19m, alertname: AfloatCritical}
      - eval_time: 40m
        alertname: AfloatCritical
        exp_alerts:
          - exp_labels: {severity: critical, job: afloat}
            exp_annotations: {summary: "Clients of afloat are not served", description: "afloat status names the cause."}
  - interval: 1m
    input_series:
      - series: 'afloat_verdict{job="afloat",instance="n1",verdict="DEGRADED"}'
        values: 1x20 1x20
      - series: 'afloat_member_alive{job="afloat",instance="n1",member="n2"}'
        values: 1x40
      - series: 'afloat_drain_active{job="afloat",instance="n1",node="n2",phase="drained"}'
        values: 1x20
      - series: 'afloat_drain_active{job="afloat",instance="n1",node="web-1",phase="drained"}'
        values: 1x40
    alert_rule_test:
      - {eval_time: 19m, alertname: AfloatDegraded}
      - eval_time: 40m
        alertname: AfloatDegraded
        exp_alerts:
          - exp_labels: {severity: warning, job: afloat}
            exp_annotations: {summary: "afloat may not survive the next failure", description: "afloat status names the cause."}
  - interval: 1m
    input_series:
      - series: 'afloat_vip_held{job="afloat",instance="n1",vip="web"}'
        values: 1x20 0x20
    alert_rule_test:
      - {eval_time: 19m, alertname: AfloatVIPWithoutHolder}
      - eval_time: 40m
        alertname: AfloatVIPWithoutHolder
        exp_alerts:
          - exp_labels: {severity: critical, job: afloat, vip: web}
            exp_annotations: {summary: "VIP web has no holder", description: "Run afloat explain vip web."}
  - interval: 1m
    input_series:
      - series: 'afloat_vip_held_here{job="afloat",instance="n1",vip="web"}'
        values: 1x20 1x20
      - series: 'afloat_vip_held_here{job="afloat",instance="n2",vip="web"}'
        values: 0x20 1x20
    alert_rule_test:
      - {eval_time: 19m, alertname: AfloatVIPWithTwoHolders}
      - eval_time: 40m
        alertname: AfloatVIPWithTwoHolders
        exp_alerts:
          - exp_labels: {severity: critical, job: afloat, vip: web}
            exp_annotations: {summary: "Several nodes hold VIP web", description: "The members do not hear each other. Run afloat doctor."}
  - interval: 1m
    input_series:
      - series: 'afloat_vip_failovers_total{job="afloat",instance="n1",vip="web"}'
        values: 0x20 0+1x20
    alert_rule_test:
      - {eval_time: 19m, alertname: AfloatVIPFlapping}
      - eval_time: 40m
        alertname: AfloatVIPFlapping
        exp_alerts:
          - exp_labels: {severity: warning, job: afloat, vip: web}
            exp_annotations: {summary: "VIP web keeps failing over", description: "afloat events has the cause of each move."}
  - interval: 1m
    input_series:
      - series: 'afloat_service_led{job="afloat",instance="n1",service="db"}'
        values: 1x20 0x20
    alert_rule_test:
      - {eval_time: 19m, alertname: AfloatServiceWithoutLeader}
      - eval_time: 40m
        alertname: AfloatServiceWithoutLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: afloat, service: db}
            exp_annotations: {summary: "Service db has no leader", description: "Run afloat services db."}
  - interval: 1m
    input_series:
      - series: 'afloat_member_alive{job="afloat",instance="n1",member="n3"}'
        values: 1x20 0x20
    alert_rule_test:
      - {eval_time: 19m, alertname: AfloatMemberDown}
      - eval_time: 40m
        alertname: AfloatMemberDown
        exp_alerts:
          - exp_labels: {severity: warning, job: afloat, member: n3}
            exp_annotations: {summary: "Member n3 is unreachable from all nodes", description: "Run afloat members."}
  - interval: 1m
    input_series:
      - series: 'afloat_member_loss_in_ratio{job="afloat",instance="n1",member="n3"}'
        values: 0.01x20 0.2x20
      - series: 'afloat_member_alive{job="afloat",instance="n1",member="n3"}'
        values: 1x20 1x20
    alert_rule_test:
      - {eval_time: 19m, alertname: AfloatHeartbeatsLost}
      - eval_time: 40m
        alertname: AfloatHeartbeatsLost
        exp_alerts:
          - exp_labels: {severity: warning, job: afloat, instance: n1, member: n3}
            exp_annotations: {summary: "n1 misses heartbeats of n3", description: "Run afloat doctor on both."}
  - interval: 1m
    input_series:
      - series: 'afloat_process_restarts_total{job="afloat",instance="n1",process="balancer"}'
        values: 1x20 1+1x20
    alert_rule_test:
      - {eval_time: 19m, alertname: AfloatProcessRestarting}
      - eval_time: 40m
        alertname: AfloatProcessRestarting
        exp_alerts:
          - exp_labels: {severity: warning, job: afloat, instance: n1, process: balancer}
            exp_annotations: {summary: "The balancer of n1 keeps restarting", description: "afloat events there has the cause."}
  - interval: 1m
    input_series:
      - series: 'afloat_server_state{job="afloat",instance="n1",pool="app",state="down"}'
        values: _x20 1x20
    alert_rule_test:
      - {eval_time: 19m, alertname: AfloatServersDown}
      - eval_time: 40m
        alertname: AfloatServersDown
        exp_alerts:
          - exp_labels: {severity: warning, job: afloat, pool: app}
            exp_annotations: {summary: "Pool app has servers that are down", description: "afloat pools shows their last checks."}
  - interval: 1m
    input_series:
      - series: 'afloat_listener_responses_total{job="afloat",instance="n1",listener="web",class="5xx"}'
        values: 0+1x20 20+100x20
      - series: 'afloat_listener_responses_total{job="afloat",instance="n1",listener="web",class="2xx"}'
        values: 0+600x20 12000+600x20
    alert_rule_test:
      - {eval_time: 19m, alertname: AfloatManyErrors}
      - eval_time: 40m
        alertname: AfloatManyErrors
        exp_alerts:
          - exp_labels: {severity: warning, job: afloat, listener: web}
            exp_annotations: {summary: "Listener web answers over 5 % of requests with 5xx", description: "afloat top shows the servers."}
  - interval: 1m
    input_series:
      - series: 'afloat_certificate_warning_timestamp_seconds{job="afloat",instance="n1",name="example.org"}'
        values: 90000x20 600x20
    alert_rule_test:
      - {eval_time: 19m, alertname: AfloatCertificateEnding}
      - eval_time: 40m
        alertname: AfloatCertificateEnding
        exp_alerts:
          - exp_labels: {severity: warning, job: afloat, name: example.org}
            exp_annotations: {summary: "The certificate of example.org expires soon", description: "Run afloat certificates."}

# Alert rules for Prometheus. They expect one job for each cluster, whose name starts with afloat and which scrapes each node once.

groups:
  - name: afloat
    rules:
      - alert: AfloatUnreachable
        expr: up{job=~"afloat.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}"
          description: "Run systemctl status afloat there, and look at api.listen."
      - alert: AfloatCritical
        expr: count by (job) (afloat_verdict{verdict=~"CRITICAL|NO QUORUM"} == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Clients of {{ $labels.job }} are not served"
          description: "afloat status names the cause."
      - alert: AfloatDegraded
        # A drained member explains the verdict. A drained server of the zone does not.
        expr: >-
          count by (job) (afloat_verdict{verdict="DEGRADED"} == 1)
          unless on (job) (afloat_drain_active and on (job, node) label_replace(afloat_member_alive, "node", "$1", "member", "(.*)"))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} may not survive the next failure"
          description: "afloat status names the cause."
      - alert: AfloatVIPWithoutHolder
        expr: max by (job, vip) (afloat_vip_held) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "VIP {{ $labels.vip }} has no holder"
          description: "Run afloat explain vip {{ $labels.vip }}."
      - alert: AfloatVIPWithTwoHolders
        expr: sum by (job, vip) (afloat_vip_held_here) > 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Several nodes hold VIP {{ $labels.vip }}"
          description: "The members do not hear each other. Run afloat doctor."
      - alert: AfloatVIPFlapping
        expr: sum by (job, vip) (increase(afloat_vip_failovers_total[15m])) > 2.5
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "VIP {{ $labels.vip }} keeps failing over"
          description: "afloat events has the cause of each move."
      - alert: AfloatServiceWithoutLeader
        expr: max by (job, service) (afloat_service_led) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Service {{ $labels.service }} has no leader"
          description: "Run afloat services {{ $labels.service }}."
      - alert: AfloatMemberDown
        expr: max by (job, member) (afloat_member_alive) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Member {{ $labels.member }} is unreachable from all nodes"
          description: "Run afloat members."
      - alert: AfloatHeartbeatsLost
        expr: afloat_member_loss_in_ratio > 0.05 and afloat_member_alive == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} misses heartbeats of {{ $labels.member }}"
          description: "Run afloat doctor on both."
      - alert: AfloatProcessRestarting
        expr: increase(afloat_process_restarts_total[15m]) > 2
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.process }} of {{ $labels.instance }} keeps restarting"
          description: "afloat events there has the cause."
      - alert: AfloatServersDown
        expr: max by (job, pool) (count by (job, instance, pool) (afloat_server_state{state="down"}))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Pool {{ $labels.pool }} has servers that are down"
          description: "afloat pools shows their last checks."
      - alert: AfloatManyErrors
        expr: >-
          sum by (job, listener) (rate(afloat_listener_responses_total{class="5xx"}[5m]))
          / (sum by (job, listener) (rate(afloat_listener_responses_total[5m])) > 1) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Listener {{ $labels.listener }} answers over 5 % of requests with 5xx"
          description: "afloat top shows the servers."
      - alert: AfloatCertificateEnding
        expr: min by (job, name) (afloat_certificate_warning_timestamp_seconds{use!="client_crl"}) < time()
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.name }} expires soon"
          description: "Run afloat certificates."

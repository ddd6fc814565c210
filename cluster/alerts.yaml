# Alerts by mail and chat: the whole cluster sends one message per event. `afloat alerts test` tests the receivers.

cluster:
  name: zone-a
  interface: eth0                  # carries the heartbeats and the VIP
  key: file:cluster.key            # the same on all nodes; `afloat init` or `afloat keygen` generates it
  members:
    n1: 192.0.2.11
    n2: 192.0.2.12
    n3: 192.0.2.13

vips:
  web: {addresses: [192.0.2.100/24]}

listeners:
  web: {bind: ["*:80"], pool: app}

pools:
  app:
    servers: {members: true, port: 8080}
    check: {http: /healthz}

alerts:
  - mail: ops@example.org          # gets every kind of alert
    from: afloat@example.org
    smtp: mail.example.org         # without this key, Afloat hands the mail to the local sendmail
  - name: chat
    webhook: file:chat.url         # a file with mode 0600 that contains a Slack or Mattermost webhook URL
    on: [critical, no_quorum, member_gone]
  - webhook: http://192.0.2.9:9093/api/v2/alerts
    format: alertmanager           # or teams, discord, google_chat, pagerduty, ntfy
  # - run: /usr/share/doc/afloat/examples/alert-to-syslog

cluster:
  name: lab
  interface: eth0
  key: file:cluster.key
  heartbeat: 250ms
  max_draining: 4
  members: {n1: 192.0.2.11, n2: 192.0.2.12, n3: 192.0.2.13}
  apply: yes
vips:
  web: {addresses: [192.0.2.100/24], prefer: [n2], on_change: /etc/opt/on-change}
services:
  queue: {run: {check: /etc/opt/queue, promote: /etc/opt/queue, demote: /etc/opt/queue, follow: /etc/opt/queue, sync: /etc/opt/queue, rebuild: /etc/opt/queue}, ports: [5672], lease: 1s, failover: manual, prefer: [n1]}
listeners:
  web: {bind: ["*:80"], pool: former}
  other: {bind: ["*:81"], pool: former}
pools:
  former: {servers: {dead: "203.0.113.4:8081", first: "203.0.113.4:8080"}, check: {http: /healthz}}
  static: {servers: {first: "203.0.113.4:8080", second: "203.0.113.5:8080"}, affinity: {cookie: {}}, check: none}
  app: {servers: {members: {label: app}, port: 8080}, check: {http: /healthz}}
sites: {berlin: 192.0.2.100, helsinki: 203.0.113.1, home: dynamic}
dns:
  site: berlin
  zone: ha.example.com
  key: file:sites.key
  dead_after: 3s
  names:
    www: {prefer: [berlin, helsinki, home], ttl: 1s, failback: never}
alerts:
  - webhook: http://192.0.2.201:8065/hooks/s3cr3t
balancer: {threads: 1, stop_timeout: 7s}

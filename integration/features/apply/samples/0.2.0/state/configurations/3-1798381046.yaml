cluster:
  name: lab
  interface: eth0
  key: file:cluster.key
  heartbeat: 100ms
  apply: yes
  members:
    n1: 192.0.2.11
vips:
  web: {addresses: [192.0.2.100/24], prefer: [n1]}
listeners:
  web: {bind: ["*:80"], pool: app}
pools:
  app:
    servers: {b1: 192.0.2.51:8080, b2: 192.0.2.52:8080}
    check: {http: /healthz, every: 500ms, timeout: 300ms, fast: 100ms, down: 500ms}
balancer: {stop_timeout: 8s}

cluster:
  name: lab
  interface: eth0
  key: file:cluster.key
  heartbeat: 10ms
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
    servers: {b1: 192.0.2.51:8080}
    check: {http: /healthz, every: 500ms, timeout: 300ms, fast: 100ms, down: 500ms}

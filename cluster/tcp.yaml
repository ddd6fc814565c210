# Plain TCP balancing for mail servers and database replicas, each on its own virtual IP.

cluster:
  name: zone-a
  interface: eth0
  key: file:cluster.key
  members:
    n1: 192.0.2.11
    n2: 192.0.2.12
    n3: 192.0.2.13

vips:
  mail: {addresses: [192.0.2.25/24], prefer: [n1]}
  replicas: {addresses: [192.0.2.54/24], prefer: [n2]}

listeners:
  smtp:
    bind: ["192.0.2.25:25"]        # a VIP's address; every node listens on it even without holding the VIP
    mode: tcp
    pool: mail
  postgres:
    bind: ["192.0.2.54:5432"]
    mode: tcp
    pool: replicas
    timeouts: {tunnel: 8h}         # default 1h: a connection that is idle for this long is reset

pools:
  mail:
    affinity: source               # a client's address selects the same server on every node
    servers:
      m1: 192.0.2.31:25
      m2: 192.0.2.32:25
    check: {tcp: {expect: "220"}, every: 5s}
  replicas:
    balance: least_connections
    servers: {members: true, port: 5432}
    check: tcp                     # default: passes if a connection succeeds

log:
  access: {to: syslog, format: hap}    # one line for each closed connection, in HAProxy's format

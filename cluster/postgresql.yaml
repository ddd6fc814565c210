# PostgreSQL with one leader: two databases and a witness, which votes and has no data. See docs/guides/postgresql.md.

cluster:
  name: zone-a
  interface: eth0
  key: file:cluster.key
  profile: lan                       # use vm for virtual machines that sometimes pause
  members:
    n1: 192.0.2.11
    n2: 192.0.2.12
    n3: {address: 192.0.2.13, role: witness}

vips:
  db: {addresses: [192.0.2.101/24]}  # clients connect to this VIP, which follows the leader

services:
  db:
    kind: postgresql
    vip: db
    ports: [5432]                    # clients can reach these ports only on the leader
    prefer: [n1, n2]
    # health_port: 8008              # Patroni's /primary and /replica, for a balancer outside the cluster
    # open_replicas: yes             # its readers may connect to the replicas
    postgresql:
      cluster: 15/main               # as pg_lsclusters lists it
      synchronous: 1                 # replicas that have each write before it is acknowledged
      # strict: no                   # lets the leader commit alone while all replicas are broken
      settings: {max_connections: 300}
      hba: ["host all postgres all reject"]                    # for the top of pg_hba.conf
      hba_last: ["host all all 192.0.2.0/24 scram-sha-256"]    # for its end
      members: {n2: {promote: yes}}  # with no, this replica never becomes the leader

listeners:
  reads: {bind: ["*:6433"], mode: tcp, pool: reads}

pools:
  writes: {servers: {service: db, role: leader}}
  reads: {servers: {service: db, role: replica, max_lag: 16MiB}, on_down: reset, when_all_down: {pool: writes}}

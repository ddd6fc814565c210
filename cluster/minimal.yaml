# The shortest useful file: three nodes, one virtual IP, and the application on every node. All nodes use the same file.
# Every omitted key has a default; `afloat check minimal.yaml` shows the result.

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

# A whole zone: three core members have this file, and up to 1,000 servers join without one (docs/guides/servers.md).
# `afloat invite --label app` on a core member prints the line to paste on each server.

cluster:
  name: zone-a
  interface: eth0
  key: file:cluster.key            # only the core members have this key
  zone_port: 7077                  # servers connect to this TCP port of each core member
  max_draining:                    # for each label, how many nodes may be drained at once
    app: 10%                       # rounded down, but at least one
    cache: 2
    core: 1                        # covers the members below, and servers with none of these labels
  members:
    n1: 192.0.2.11
    n2: 192.0.2.12
    n3: 192.0.2.13

vips:
  web: {addresses: [192.0.2.100/24]}

listeners:
  web: {bind: ["*:80"], pool: app}
  cache: {bind: ["*:6081"], pool: cache}

pools:
  app:
    servers: {members: {label: app}, port: 8080}
    check: {http: /healthz}        # a server that passes gets clients, even while its agent is unreachable
  cache:
    servers: {members: {label: cache}, port: 6081}
    balance: {hash: uri}

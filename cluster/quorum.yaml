# A VIP that never has two holders, also in a partition: two servers and a witness, which votes and holds nothing. See
# docs/reference/quorum.md.

cluster:
  name: zone-a
  interface: eth0
  key: file:cluster.key
  profile: lan                       # heartbeat 20ms, lease 120ms; also aggressive (10ms, 50ms) and vm (100ms, 600ms)
  members:
    n1: 192.0.2.11
    n2: 192.0.2.12
    n3: {address: 192.0.2.13, role: witness}

vips:
  db:
    addresses: [192.0.2.101/24]
    quorum: majority                 # the default, none, gives each side of a partition a holder
    lease: 120ms                     # default of the profile: at least three heartbeats, a second at most
    prefer: [n1, n2]

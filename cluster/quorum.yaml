# A VIP that never has two holders, even in a partition. It uses two servers and a witness, which votes but holds no VIP. See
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
    quorum: majority                 # with the default, none, each side of a partition has a holder
    lease: 120ms                     # the profile's default; from three heartbeats up to one second
    prefer: [n1, n2]

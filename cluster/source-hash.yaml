# Affinity for clients without cookies (API clients, old browsers, caches). With rendezvous hashing of the client's address, all
# nodes choose the same server without a shared table. When a server fails, only its own clients move.

cluster:
  name: zone-b
  interface: bond0
  key: [file:new.key, file:old.key]           # during a key rotation: the first key signs, and both are accepted
  group: 239.255.70.77:7076                   # give a second cluster on the same network its own multicast group
  members:
    edge-1: 198.51.100.11
    edge-2: 198.51.100.12
    watch: {address: 198.51.100.13, role: witness}    # helps to detect failures; holds no VIP and runs no server

vips:
  api:
    addresses: [198.51.100.100/24, 198.51.100.101/24]   # these addresses move together
    failback: 5m                                        # returns once the preferred node has been eligible this long
    prefer: [edge-1, edge-2]
    requires: [{balancer: yes, strict: yes}]            # if no node has a working balancer, the VIP has no holder

listeners:
  api:
    bind: ["198.51.100.100:80", "198.51.100.101:80"]
    pool: api
    forwarded: {style: both}

pools:
  api:
    balance: {hash: source}
    servers:
      a1: 198.51.100.21:8000
      a2: 198.51.100.22:8000
      a3: 198.51.100.23:8000
    check: {http: /ready, method: GET, host: api.example.org, expect: {status: [200, 204]}}

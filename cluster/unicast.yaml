# Unicast heartbeats, for networks without multicast (most clouds) or with routers between the members.
# With multicast (the default), a member that multicast does not reach gets unicast heartbeats automatically.

cluster:
  name: zone-a
  interface: eth0
  key: file:cluster.key
  transport: unicast               # default: multicast
  group: 239.255.70.76:7076        # default; unicast heartbeats and the agents' TCP channel also use this port
  members:
    n1: 192.0.2.11
    n2: 192.0.2.12
    n3: {address: 198.51.100.13, role: witness}    # behind a router; helps to detect failures, and holds no VIP

vips:
  web: {addresses: [192.0.2.100/24], prefer: [n1, n2]}

# Heartbeats over two networks: two nodes stay in contact as long as either network connects them. The VIP is on the first
# interface, and its holder hands it over when that interface loses its link.

cluster:
  name: zone-a
  interface: [eth0, eth1]
  key: file:cluster.key
  members:                         # one address per interface, in the same order; the agents' TCP channel uses the first
    n1: {address: [192.0.2.11, 198.51.100.11]}
    n2: {address: [192.0.2.12, 198.51.100.12]}
    n3: {address: [192.0.2.13, 198.51.100.13]}

vips:
  web: {addresses: [192.0.2.100/24]}

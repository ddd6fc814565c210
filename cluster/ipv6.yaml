# Heartbeats over IPv6, and a VIP whose IPv4 and IPv6 addresses always move together.

cluster:
  name: zone-a
  interface: eth0
  key: file:cluster.key
  group: "[ff02::7076]:7076"       # the default if the members have IPv6 addresses
  members:
    n1: 2001:db8::11
    n2: 2001:db8::12
    n3: 2001:db8::13

vips:
  web: {addresses: ["2001:db8::100/64", 192.0.2.100/24]}

listeners:
  web: {bind: ["*:80"], pool: app}             # listens on IPv4 and IPv6

pools:
  app: {servers: {members: yes, port: 8080}}

cluster: {name: adopter, interface: eth0, key: file:cluster.key, heartbeat: 250ms, adopt: keepalived,
  members: {adopter: 203.0.113.3}}
vips:
  web: {addresses: [203.0.113.100/24]}

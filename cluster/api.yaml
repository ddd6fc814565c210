# The API, the dashboard and /metrics on every node's own address. See docs/reference/api.md.

cluster:
  name: zone-a
  interface: eth0
  key: file:cluster.key
  members: {n1: 192.0.2.11, n2: 192.0.2.12, n3: 192.0.2.13}

vips:
  web: {addresses: [192.0.2.100/24]}

api:
  listen: member:7780              # 127.0.0.1:7780 needs no tls
  token: file:api.token            # `afloat apply` generates a new token file and sends it to all members
  tls: {certificates: /etc/afloat/api-certificates}
  metrics: open                    # Prometheus needs no token

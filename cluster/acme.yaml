# HTTPS with automatic certificates. One node orders each certificate, and every node receives it. See docs/guides/https.md.

cluster:
  name: zone-a
  interface: eth0
  key: file:cluster.key
  members:
    n1: 192.0.2.11
    n2: 192.0.2.12
    n3: 192.0.2.13

vips:
  web: {addresses: [192.0.2.100/24]}

listeners:
  web:
    bind: ["*:80", "*:443"]        # the authority checks each name on port 80
    pool: app
    tls:
      certificates: acme           # this accepts the authority's terms of service
      acme:
        contact: admin@example.org
        names: [example.org, www.example.org]            # each name must resolve to the VIP
        directory: https://acme.example.org/directory    # remove this line for Let's Encrypt

pools:
  app:
    servers: {members: true, port: 8080}
    check: {http: /healthz}

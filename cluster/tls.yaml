# TLS with certificates from files: to clients, to servers, and passed through by server name.
# Every node needs the files; `afloat apply` sends those under /etc/afloat. The agent watches them, so a renewal needs no reload.
# See docs/reference/certificates.md and docs/reference/tls.md.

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
    bind: ["*:80", "*:443"]        # port 443 uses TLS, and port 80 redirects to it
    pool: app
    tls:
      certificates: /etc/afloat/certificates     # or /etc/letsencrypt/live, or a list of files
      hsts: 365d
  partners:
    bind: ["*:8443"]
    pool: app
    tls:
      ports: [8443]
      min_version: 1.3
      certificates: [/etc/ssl/certs/api.crt, /etc/ssl/private/api.key]
      client_ca: partners.pem      # relative to this file's directory
      client_crl: partners.crl
  passed:
    bind: ["*:9443"]
    mode: tcp                      # the servers terminate TLS themselves
    routes:
      - {match: {sni: vault.example.org}, pool: vault}

pools:
  app:
    tls: {name: app.example.org, ca: internal-ca.pem}      # for all servers of the pool, and for their checks
    servers:
      a1: 192.0.2.21:8443
      a2: {address: 192.0.2.22:8443, tls: {certificate: balancer.pem}}     # this server requires a client certificate
      a3: {address: 192.0.2.23:8080, tls: no}
    check: {http: /healthz}
  vault:
    servers:
      v1: 192.0.2.31:8200

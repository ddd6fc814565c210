# A valid file that sets no optional value. test_reference.py plants each documented key into it.
cluster:
  name: zone-a
  interface: eth0
  key: file:cluster.key
  members: {n1: 192.0.2.11, n2: 192.0.2.12, NAME: {address: 192.0.2.13}}
vips:
  NAME: {addresses: [192.0.2.100/24]}
services:
  NAME: {run: {check: /bin/true, promote: /bin/true, demote: /bin/true}}
listeners:
  NAME: {bind: [{address: "*:443"}, "*:80"], pool: NAME, routes: [{pool: NAME}]}
pools:
  NAME: {servers: {NAME: {address: "192.0.2.21:8080"}}}
sites: {zone-a: 192.0.2.100, zone-b: 192.0.2.101}
dns: {zone: ha.example.com, key: "file:cluster.key", names: {NAME: {}}}
---
# Variants, for keys that need a neighbour or exclude one. Each value replaces the skeleton's at that path.
log.access: [{to: stdout}, {to: stdout, format: hap}]
vips.NAME: [{addresses: [192.0.2.100/24], quorum: majority}]
vips.NAME.routes: [[{to: 203.0.113.0/24}]]
vips.NAME.requires: [[{script: /bin/true}], [{pool: NAME}], [{port: 80}], [{check: dns}]]
dns.names.NAME.requires: [[{script: /bin/true}]]
listeners.NAME.tls:
  - {certificates: a.crt, client_ca: a.crt}
  - {certificates: acme, acme: {contact: admin@example.org, names: a.example}}
  - {certificates: acme, acme: {contact: admin@example.org, names: a.example, dns: {run: /bin/true, resolver: 192.0.2.53}}}
listeners.NAME.compress: [{}]
listeners.NAME.forwarded: [{trust: [192.0.2.8/32]}]
listeners.NAME.routes:
  - [{redirect: {to: /}, rate_limit: {requests: 1}}]
  - [{respond: {}}]
  - [{static: {root: /srv}}]
listeners.NAME.routes.rewrite.location: [{from: /a, to: /b}]
pools.NAME.affinity: [{cookie: {}}]
pools.NAME.check: [{http: /}]
pools.NAME.servers: [{dns: localhost, port: 8080}, {members: {label: app}, port: 8080}, {service: NAME, role: replica}]
pools.NAME.tls: [{}]
api: [{listen: "127.0.0.1:7780"}]
alerts: [[{run: /bin/true}], [{mail: root, smtp: {server: localhost}}], [{webhook: "http://127.0.0.1:9/"}]]
listeners.NAME.routes.cache: [{force: false}]

# Two nodes on which keepalived and HAProxy still run. The agents only watch until `afloat adopt keepalived`.
# See docs/guides/adopt.md.

cluster:
  name: zone-a
  interface: eth0
  key: file:cluster.key
  adopt: keepalived                # remove this line once you will not go back to keepalived
  members:                         # every node on which keepalived runs
    n1: 192.0.2.11
    n2: 192.0.2.12

vips:
  web: {addresses: [192.0.2.100/24], prefer: [n1, n2]}    # one VIP for each vrrp_instance

listeners:
  web: {bind: ["*:80"], pool: app}   # opens after the adoption, once HAProxy has released the port

pools:
  app:
    servers: {a1: 192.0.2.21:8080, a2: 192.0.2.22:8080}
    check: {http: /healthz}

# A VIP that follows what its node can do: the balancer serves, enough servers are up, the uplink works, a program runs. A
# node on which something is missing gives the VIP to one that has everything; docs/reference/vips.md says how each is judged.

cluster:
  name: zone-a
  interface: eth0
  key: file:cluster.key
  members: {n1: 192.0.2.11, n2: 192.0.2.12, n3: 192.0.2.13}

vips:
  web:
    addresses: [192.0.2.100/24]
    prefer: [n1, n2]
    failback: 5m                   # back to n1 when it has had everything for five minutes
    requires:
      - balancer                   # written out here, since a list of one's own replaces the default
      - {pool: app, at_least: 2}   # as many servers must take clients, as this node sees them
      - {interface: eth1}          # up, with carrier
      - script: /usr/local/bin/uplink-works       # exit status 0 is good; the last line that it prints is shown
        every: 2s                  # default
        timeout: 1s                # default; what takes longer is killed with all that it started, and counts as bad
        rise: 2                    # default: so many good results in a row bring the node back
        fall: 3                    # default: so many bad ones take it out
      - {process: nginx}           # a process of that name runs
      - {file: /run/app/ready, strict: yes}       # strict: rather no holder at all than one without it
    on_change: /usr/local/bin/vip-changed         # run when this node gains or loses the VIP

listeners:
  web: {bind: ["*:80"], pool: app}

pools:
  app:
    servers: {s1: "192.0.2.21:8080", s2: "192.0.2.22:8080", s3: "192.0.2.23:8080"}
    check: {http: /healthz}

# A VIP with requirements: the balancer runs, enough servers are up, the uplink works, and a program runs.
# A node that fails a requirement hands the VIP to a node that meets them all. See docs/reference/vips.md.

cluster:
  name: zone-a
  interface: eth0
  key: file:cluster.key
  paths: act                       # default: a bad link, route or gateway moves the VIP too
  members: {n1: 192.0.2.11, n2: 192.0.2.12, n3: 192.0.2.13}

vips:
  web:
    addresses: [192.0.2.100/24]
    prefer: [n1, n2]
    failback: 5m                   # returns to n1 once n1 has met all requirements for five minutes
    requires:
      - balancer                   # implied, since a listener receives at this VIP; `{balancer: no}` turns it off
      - {pool: app, at_least: 2}   # at least two servers must accept clients, by this node's checks
      - {interface: eth1}          # the interface must be up and have a link
      - script: /usr/local/bin/uplink-works       # exit status 0 passes; its last line of output is shown
        args: [--quiet, eth1]      # no shell reads these
        every: 2s                  # default
        timeout: 1s                # default; a slower script fails, and is killed with all its child processes
        rise: 2                    # default: consecutive successes that make the node eligible again
        fall: 3                    # default: consecutive failures that make the node ineligible
      - {process: nginx}           # a process of this name must be running
      - {unit: haproxy}            # this systemd unit must be active
      - {port: 53/udp, at_vip: yes}               # a program must listen there, and not only on another interface
      - {file: /run/app/ready, strict: yes}       # strict: if no node has the file, the VIP has no holder
    on_change: /usr/local/bin/vip-changed         # runs when this node gains or loses the VIP

listeners:
  web: {bind: ["*:80"], pool: app}

pools:
  app:
    servers: {s1: "192.0.2.21:8080", s2: "192.0.2.22:8080", s3: "192.0.2.23:8080"}
    check: {http: /healthz}

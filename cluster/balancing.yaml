# Who gets a request: every algorithm, every affinity, what is kept from servers and what from clients.
# docs/reference/balancing.md and the pages beside it say how each works. Values that are defaults say so.

listeners:
  shop:
    bind: ["*:80"]
    pool: blue                         # `afloat switch shop/default green` sends all of it to the other one, and back
    served_by_header: X-Served-By      # default: no
    forwarded:
      style: forwarded                 # x-forwarded (default), forwarded, both, none
      trust: [198.51.100.0/24, "2001:db8:1::/48"]    # default: nobody; whose fields are kept, and appended to
    timeouts:
      request_head: 10s                # default
      idle: 60s                        # default: between two requests, and for a client that takes nothing of its answer
      client_body: 30s                 # default: for each KiB of a body
      tunnel: 1h                       # default: of upgraded connections, without a byte in either direction
    keepalive: 60s                     # default: a client that is silent for so long is asked whether it is there
    limits:
      connections: 20000               # default, on each node
      head_size: 16KiB                 # default; more is 431
      headers: 100                     # default; more is 431
      body_size: 50MiB                 # default: none; more is 413
    routes:
      - {name: search, match: {path_prefix: /search}, pool: search}
      - {name: pictures, match: {path_prefix: /pictures}, pool: pictures}
      - {name: tiles, match: {path_prefix: /tiles}, pool: tiles}
      - {name: reports, match: {path_prefix: /reports}, pool: reports}
      - {name: preview, match: {host: preview.example.org}, pool: green}
  mail:
    bind: ["*:25"]
    mode: tcp
    routes:                            # without `pool:` whoever no route takes is reset
      - {name: strangers, match: {not: {source: 203.0.113.0/24}}, pool: mail}
    timeouts: {tunnel: 10m}            # in mode tcp: of each connection
    limits: {connections: 5000, connections_per_source: 20}     # default: 20000, none

pools:
  blue:
    balance: round_robin               # default
    affinity:
      cookie:                          # pools that one site uses side by side need names of their own
        name: BLUE                     # default: AFLOAT
        max_age: 24h                   # default: none, until the browser ends; not renewed
        secure: yes                    # default: no; for sites behind a proxy that speaks TLS: sent over https only
        same_site: lax                 # default: nothing is said; strict, lax, none (with secure only)
    sticky_grace: 2m                   # default 30s: so long do clients with its cookie stay with a server that is drained
    slow_start: 1m                     # default 0s
    servers:
      b1: {address: 192.0.2.21:8080, weight: 100}               # default
      b2: {address: 192.0.2.22:8080, weight: 200}               # twice as strong
      b3: {address: 192.0.2.23:8080, max_connections: 50}       # default: none; others wait in the queue
      spare: {address: 192.0.2.24:8080, backup: yes}            # only while no other is up
    queue: {size: 1000, timeout: 5s}   # default
    passive: {failures: 5, within: 10s, eject: 30s, at_most: 50%}    # default
    retry: {attempts: 2, timeout: yes, status: [502, 503], methods: safe, budget: 10%}
    timeouts: {connect: 3s, response: 60s, idle: 60s}           # default
    keepalive: 60s                     # default: the same of servers
  green:
    balance: random_two
    affinity: {cookie: {name: GREEN}}
    servers: {g1: 192.0.2.31:8080, g2: 192.0.2.32:8080}
  search:
    balance: least_connections
    servers: {s1: 192.0.2.41:8080, s2: 192.0.2.42:8080}
    passive: none                      # what live requests meet takes no server out
    retry: {attempts: 0}
  pictures:
    balance: {hash: uri}
    servers: {p1: 192.0.2.51:8080, p2: 192.0.2.52:8080, p3: 192.0.2.53:8080}
  tiles:
    balance: {hash: {header: X-Tile}}
    servers: {t1: 192.0.2.61:8080, t2: 192.0.2.62:8080}
  reports:
    balance: {hash: {cookie: SID}}     # a cookie of the application's own
    servers: {r1: 192.0.2.71:8080, r2: 192.0.2.72:8080}
  mail:
    affinity: source                   # the hash of the source decides, whatever `balance` says
    servers:
      m1: {address: 192.0.2.81:25, proxy_protocol: v1}          # both are told who the client is
      m2: {address: 192.0.2.82:25, proxy_protocol: v2}

log:
  access: {to: /var/log/afloat/access.log, format: json}        # combined (routes.yaml), json, hap (tcp.yaml)

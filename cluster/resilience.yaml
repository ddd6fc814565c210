# Pools that cope with failures: queues, retries, ejection of failing servers, and fallbacks for when all servers are down.
# Omitted keys have defaults that give milder protection of the same kind. See docs/reference/pools.md.

listeners:
  shop: {bind: ["*:80"], pool: shop}
  cache: {bind: ["*:8080"], pool: cache}

pools:
  shop:
    balance: least_connections
    affinity: cookie
    servers:
      s1: {address: 192.0.2.21:8080, max_connections: 200}
      s2: {address: 192.0.2.22:8080, max_connections: 200, weight: 50}    # gets half as much traffic as s1
      spare: {address: 192.0.2.23:8080, backup: yes}                      # used only while s1 and s2 are down
      far: {address: 203.0.113.5:80, backup: yes, host: shop.example.org} # gets this Host header instead of the client's
    check:
      http: /healthz
      port: 8081                       # the port of the health endpoint; default: each server's own port
      expect: {status: 200, body_regex: '"ready": *true'}
      every: 2s                        # `fast` applies while a server's state changes, and `down` while it is down
      fast: 500ms
      down: 5s
      rise: 2
      fall: 3
    slow_start: 30s                    # a server that comes up gets its full share after this time
    queue: {size: 500, timeout: 5s}    # first in, first out; a full queue or a timeout gives 503 with the reason
    retry:
      attempts: 1                      # extra attempts, each on a server that has not been tried
      on: [connect, reused_connection, lost_connection, timeout, {status: [502, 503]}]
      methods: idempotent              # GET, HEAD, OPTIONS, TRACE, PUT, DELETE; other methods are never sent twice
      budget: 20%                      # retries as a share of the pool's requests
    passive: {failures: 5, within: 10s, eject: 30s, at_most: 50%, require_proof: yes, path: /}    # ejects failing servers; or none
    when_all_down: {pool: sorry}
  cache:
    balance: {hash: uri}               # or source, {header: NAME}, {cookie: NAME}; adding a server moves few keys
    servers:
      c1: 192.0.2.31:80
      c2: 192.0.2.32:80
      c3: 192.0.2.33:80
    when_all_down:                     # a fixed response; by default it has status 503 and Retry-After
      respond: {body: "We are back soon.\n", headers: {Retry-After: "60"}}
  sorry:
    servers: {page: 192.0.2.40:80}
    when_all_down: {static: {root: /srv/sorry}}    # every path that names no file gets index.html with 503

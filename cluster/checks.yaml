# Health checks by HTTP request, by TCP dialogue and by script. See docs/reference/pools.md.
# The first pool spells out the default timing, which the other pools use unless they set their own.

listeners:
  web: {bind: ["*:80"], pool: app}
  mail: {bind: ["*:25"], mode: tcp, pool: mail}
  cache: {bind: ["*:6379"], mode: tcp, pool: cache}
  database: {bind: ["*:5432"], mode: tcp, pool: database}

pools:
  app:
    servers: {s1: 192.0.2.21:8080, s2: 192.0.2.22:8080}
    check:
      http: /healthz
      method: GET
      expect: {status: 200-399}        # also body_contains, body_regex
      host: app.example.org            # default: the server's `host`, or else its address
      every: 2s
      timeout: 1s
      rise: 2                          # consecutive successes that bring a server up; after a start, one is enough
      fall: 3                          # consecutive failures that take a server down
      fast: 500ms                      # interval while a server's state is changing
      down: 5s                         # interval while a server is down
  mail:
    servers: {m1: 192.0.2.31:25, m2: 192.0.2.32:25}
    check: {tcp: {expect: "220 "}}
  cache:
    servers: {c1: 192.0.2.35:6379, c2: 192.0.2.36:6379}
    check: {tcp: {send: "PING\r\n", expect: "+PONG"}}    # sends the first text, then waits for the second
  database:
    servers: {d1: 192.0.2.41:5432, d2: 192.0.2.42:5432}
    check:
      script: /usr/local/bin/is-primary    # exit status 0 means healthy; `afloat pools` shows its first line of output
      every: 5s
      timeout: 2s
      fall: 2

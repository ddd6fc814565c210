# How servers are checked: by a request, by what they say on a connection, by a script of yours. Every key of a check is here;
# what is not said has the value that stands here in the first pool, or none.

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
      host: app.example.org            # without it the server's own host, or its address
      every: 2s
      timeout: 1s
      rise: 2                          # so many successes in a row bring a server up, and the first one
      fall: 3                          # so many failures in a row take it down
      fast: 500ms                      # between checks while that is being found out
      down: 5s                         # between checks of a server that is down
  mail:
    servers: {m1: 192.0.2.31:25, m2: 192.0.2.32:25}
    check: {tcp: {expect: "220 "}}
  cache:
    servers: {c1: 192.0.2.35:6379, c2: 192.0.2.36:6379}
    check: {tcp: {send: "PING\r\n", expect: "+PONG"}}    # written first, then looked for in what comes
  database:
    servers: {d1: 192.0.2.41:5432, d2: 192.0.2.42:5432}
    check:
      script: /usr/local/bin/is-primary    # exit status 0: it works; its first line of output is shown. See docs/reference/pools.md
      every: 5s
      timeout: 2s
      fall: 2

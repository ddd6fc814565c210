# Settings that all listeners and pools share, written once. docs/reference/configuration.md has the rules.

defaults:
  listeners:
    timeouts: {idle: 30s, tunnel: 4h}
    served_by_header: X-Served-By
  pools:
    balance: least_connections
    affinity: cookie
    timeouts: {connect: 1s, response: 30s}
    check: {http: /healthz, every: 1s}

listeners:
  web: {bind: ["*:80"], pool: app}
  reports: {bind: ["*:8080"], pool: reports}
  db: {bind: ["*:5432"], mode: tcp, pool: db}    # this listener and its pool skip the defaults that need HTTP

pools:
  app:
    servers: {s1: 192.0.2.21:8080, s2: 192.0.2.22:8080}
  reports:
    servers: {s1: 192.0.2.23:8080}
    timeouts: {response: 10m}                    # connect stays 1s
    affinity: ~                                  # back to the built-in default
  db:
    servers: {s1: 192.0.2.24:5432}
    check: tcp                                   # the default interval of one second still applies

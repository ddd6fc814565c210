# Servers given by host names, which the balancer resolves periodically, and a page to show while no server is up.
# No request waits for DNS. A server without an address is down, and `afloat pools` shows the reason.

listeners:
  web: {bind: ["*:80"], pool: app}
  api: {bind: ["*:8080"], pool: api}

pools:
  app:
    affinity: cookie                   # identifies the server by name, so clients stay when its address changes
    servers:
      blue: blue.app.example:8080
      green: {address: green.app.example:8080, weight: 50}
      old: {address: 192.0.2.21:8080, backup: yes}
    check: {http: /healthz}            # sent with Host: blue.app.example:8080, and so on
    when_all_down: {static: {root: /srv/sorry}}
  api:
    servers: {dns: api.app.example, port: 8080, refresh: 5s}    # each address of the name becomes a server
    resolvers: [192.0.2.53:8600]       # optional: ask this name server, not the system's resolver
    balance: least_connections

# Applications with special needs: their own session cookie, a mail dialogue as the health check, and a port range.
# docs/reference/pools.md explains each key.
log:
  access: {to: "syslog://192.0.2.9:514"}
listeners:
  shop:
    bind: ["*:80"]
    pool: shop
    # error_pages: {503: busy.html, 5xx: /etc/haproxy/errors/500.http}
  mail: {bind: ["*:25"], mode: tcp, pool: mail}
  ftp: {bind: ["*:21", "*:50000-50099"], mode: tcp, pool: ftp}
pools:
  shop:
    servers: {s1: 192.0.2.21:8080, s2: 192.0.2.22:8080}
    affinity: {cookie: {name: JSESSIONID, set_by: server}}
    reuse: never        # the application ties state to a connection
  mail:
    servers: {s1: 192.0.2.21:25, s2: 192.0.2.22:25}
    check: {tcp: [{expect: "220"}, {send: "HELO x\r\n"}, {expect: "250"}, {send: "QUIT\r\n"}]}
    on_down: reset      # clients reconnect instead of waiting for a dead server
  ftp:
    servers: {s1: 192.0.2.21:21, s2: 192.0.2.22:21}
    affinity: source
    port: same          # each connection goes to the port that the client chose

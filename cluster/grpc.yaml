# gRPC and a web application behind one port. See docs/reference/http2.md.

listeners:
  web:
    bind: ["*:443"]                # clients choose HTTP/2 or HTTP/1.1 in their handshake
    tls: {certificates: /etc/afloat/certificates}
    pool: app
    routes:
      - {match: {path_prefix: /shop.Orders/}, pool: orders}
  inside:
    bind: ["*:50051"]
    http2: yes                     # also without TLS, for clients with prior knowledge
    pool: orders

pools:
  app:
    servers: {a1: 192.0.2.21:8080, a2: 192.0.2.22:8080}      # these get HTTP/1.1, even for HTTP/2 clients
    check: {http: /healthz}
  orders:
    protocol: h2
    balance: least_connections     # each call is balanced separately
    servers: {o1: 192.0.2.31:50051, o2: 192.0.2.32:50051}
    check: {grpc: shop.Orders}

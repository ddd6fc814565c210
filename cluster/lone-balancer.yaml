# A standalone balancer: one machine without a cluster. It has no election and no VIP, but everything else works.

node: edge                         # this node's name in responses and in Via; default: the host name

listeners:
  web:
    bind: ["*:8080"]
    pool: app

pools:
  app:
    balance: round_robin
    servers:
      s1: 127.0.0.1:9001
      s2: 127.0.0.1:9002
    check: {http: /, every: 1s}

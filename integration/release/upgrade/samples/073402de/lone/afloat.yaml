balancer: {threads: 1}
listeners:
  web: {bind: ["*:80", "*:443"], tls: {"certificates": "acme", "acme": {"contact": "admin@example.org", "names": ["www.example.org", "refused.example.org"], "directory": "https://192.0.2.201:443/dir", "ca": "/etc/opt/acme-ca.pem"}, redirect: no}, pool: former}
  other: {bind: ["*:81"], pool: former}
pools:
  former: {servers: {dead: "203.0.113.4:8081", first: "203.0.113.4:8080"}, check: {http: /healthz}}
  static: {servers: {first: "203.0.113.4:8080", second: "203.0.113.5:8080"}, affinity: {cookie: {}}, check: none}

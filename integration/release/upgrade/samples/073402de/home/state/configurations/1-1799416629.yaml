balancer: {threads: 1}
listeners:
  web: {bind: ["*:80"], pool: former}
  other: {bind: ["*:81"], pool: former}
pools:
  former: {servers: {dead: "203.0.113.4:8081", first: "203.0.113.4:8080"}, check: {http: /healthz}}
  static: {servers: {first: "203.0.113.4:8080", second: "203.0.113.5:8080"}, affinity: {cookie: {}}, check: none}
sites: {berlin: 192.0.2.100, helsinki: 203.0.113.1, home: dynamic}
dns:
  site: home
  zone: ha.example.com
  key: file:sites.key
  dead_after: 3s
  names:
    www: {prefer: [berlin, helsinki, home], ttl: 1s, failback: never}

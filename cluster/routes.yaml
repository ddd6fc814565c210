# One listener for a whole site: the first route whose match holds takes a request. Within a match everything has to hold;
# of a list one entry is enough. Paths are compared as servers understand them: decoded, without "//", "." and "..".

listeners:
  web:
    bind:
      - "*:80"
      - {address: "*:8081", proxy_protocol: yes}    # only for a proxy before us that speaks the PROXY protocol
    pool: app                                # what no route takes; without it that is 404
    routes:
      - name: ping                           # for statistics; otherwise web/0, web/1, …
        match: {path: /ping}
        respond: {body: "pong\n"}
      - name: bare-domain                    # {host}, {uri}, {path}, {query}, {scheme}, {port}
        match: {host: example.org}
        redirect: {to: "https://www.{host}{uri}", status: 301}
      - name: no-admin-from-outside          # `not`: unless all of this holds
        match: {path_prefix: /admin, not: {source: [192.0.2.0/24, 198.51.100.7/32]}}
        respond: {status: 403, body: "only from inside\n"}
      - name: sign-in                        # 429 beyond 5 at once or 1 each 10 s from one client
        match: {path: /login, method: POST}
        pool: app
        rate_limit: {per: source, requests: 6, every: 1m, burst: 5}
      - name: api
        match: {host: ["www.example.org", "*.api.example.org"], path_prefix: /api}
        pool: api
        rate_limit: {per: header X-Api-Key, requests: 100, every: 1s}
        rewrite: {prefix: {from: /api, to: /}}      # /api/users?x=1 becomes /users?x=1
        headers:
          request: {set: {X-Zone: zone-a}, remove: [X-Debug]}
          response: {set: {Cache-Control: no-store}, add: {Vary: X-Api-Key}, remove: [Server]}
      - name: new-version
        match: {header: {X-Version: "2"}, method: [GET, HEAD]}
        pool: next
      - name: docs                           # files from this node's disk
        match: {path_prefix: /docs}
        static: {root: /srv/docs, index: index.html}
        rewrite: {prefix: {from: /docs, to: /}}
      - name: pictures
        match: {path_regex: "\\.(png|jpe?g|webp)$"}
        pool: pictures

pools:
  app: {servers: {a1: "192.0.2.21:8080", a2: "192.0.2.22:8080"}}
  api: {servers: {p1: "192.0.2.31:8080"}}
  next: {servers: {n1: "192.0.2.41:8080"}}
  pictures: {servers: {i1: "192.0.2.51:8080"}}

log:
  access: {to: stdout, format: combined}    # a line for each request when it is over; docs/reference/logs.md

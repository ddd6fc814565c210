# One listener for a whole website. The first matching route handles a request. All conditions of a match must be true, but one
# entry of a list is enough. Paths are compared after decoding, and after resolving "//", "." and "..".

listeners:
  web:
    bind:
      - "*:80"
      - {address: "*:8081", proxy_protocol: yes}    # only for a proxy in front of Afloat that sends the PROXY protocol
    pool: app                                # for requests that match no route; without a pool they get 404
    routes:
      - name: ping                           # appears in statistics; unnamed routes are web/0, web/1, …
        match: {path: /ping}
        respond: {body: "pong\n"}
      - name: bare-domain                    # a redirect can use {host}, {uri}, {path}, {query}, {scheme}, {port}
        match: {host: example.org}
        redirect: {to: "https://www.{host}{uri}", status: 301}
      - name: no-admin-from-outside          # `not` excludes requests that meet all its conditions
        match: {path_prefix: /admin, not: {source: [192.0.2.0/24, 198.51.100.7/32]}}
        respond: {status: 403, body: "only from inside\n"}
      - name: sign-in                        # each client gets a burst of 5, then 1 every 10 s; further requests get 429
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
  access: {to: stdout, format: combined}    # one line for each finished request; see docs/reference/logs.md

// Settings that load but do something else: each gets a warning with the right spelling, and legitimate ones get none.

import Settings
import Testing

@Suite struct LintTests {
  private static let deny = "respond: {status: 403}"
  private static let basic = "auth: {basic: file:users}, pool: app"

  private static let sorry = #", sorry: {servers: {s1: "192.0.2.22:8080"}}"#

  private func file(_ routes: String..., listener: String = "pool: app", pool: String = "", rest: String = "") throws
    -> Configuration
  {
    let list = routes.isEmpty ? "" : "routes: [\(routes.map { "{\($0)}" }.joined(separator: ", "))], "
    return try parse(
      """
      listeners: {web: {bind: ["*:80"], \(list)\(listener)}}
      pools: {app: {servers: {s1: "192.0.2.21:8080"}, \(pool)}\(routes.contains { $0.contains("pool: sorry") } ? Self.sorry : "")}
      \(rest)
      """)
  }

  private func expectOne(_ configuration: Configuration, _ words: String, isVoid: Bool) {
    #expect(configuration.warnings.count == 1 && configuration.warnings[0].contains(words), "\(configuration.warnings)")
    #expect(configuration.voidAccessRules.values.map(\.listener) == (isVoid ? ["web"] : []))
  }

  private static let missingConditions: [(String, String)] = [
    ("path: /admin/*", "write path_prefix: /admin)"), ("path_prefix: /admin/**", "write path_prefix: /admin)"),
    ("path: '/*'", "write path_prefix: /)"), ("path_prefix: /admin*", "write path_regex: '^/admin')"),
    ("path: /*.php", #"'^/.*\.php$'"#), ("path: /a/*/b", "'^/a/[^/]+/b$'"), ("path: /.*", #"'^/\.'"#),
    ("path_prefix: '/u/{id}'", "'^/u/[^/]+(/|$)'"), ("path: '/u/{id:[0-9]+}'", "'^/u/([0-9]+)$'"),
    ("path: /admin/.*", "'^/admin/.*'"), ("path: '/(a|b)'", "'^/(a|b)'"), ("path: /admin$", "'^/admin$'"),
    ("path: /a /b", "write [/a, /b]"), ("path_prefix: '/a,/b'", "write [/a, /b]"), ("path_prefix: /wp-", "'^/wp-'"),
    ("path: /a, path_prefix: /b", "one route for each"), ("path_prefix: /.ht", #"'^/\.ht'"#),
    ("path: '/users/:id'", "'^/users/[^/]+$'"), ("path_prefix: '/v[12]/admin'", "'^/v[12]/admin'"),
    ("path_regex: '^/a ^/b'", "write a list"), ("path_regex: '^~ /public'", "write path_prefix: /public)"),
    ("path_regex: '= /health'", "write path: /health)"), ("path_regex: 'PathPrefix(`/a`)'", "write path_prefix: /a)"),
    ("header_regex: {X-A: '-m beg a.b'}", #"'^a\.b'"#), ("header: {X-A: '-i a'}", "'(?i)^a$'"),
    ("header: {Cookie: '*debug=1*'}", "Cookie has a literal *"),
    ("header_regex: {Cookie: '~*debug'}", "Cookie begins with"),
    ("query: {author: '[0-9]+'}", "each whole value"),
    ("path_regex: '~ ^/admin'", "write '^/admin'"), (#"path_regex: '~* \.php$'"#, #"write '(?i)\.php$'"#),
    ("path_regex: '-i ^/admin'", "write '(?i)^/admin'"), ("path_regex: 'PathRegexp(`^/a`)'", "write '^/a'"),
    ("path_regex: '/^/admin/i'", "write '(?i)^/admin'"), ("path_regex: '^admin'", "write ^/"),
    ("path_regex: /a/*/b", "'^/a/[^/]+/b$'"), ("path_regex: /up/*.php", #"'^/up/.*\.php$'"#),
    ("path_regex: '^/u/{id}'", "write [^/]+"), (#"path_regex: '^/a\?b=c'"#, "with `query`"),
    ("path_regex: '^/a%20b'", "the character itself"), (#"path_regex: '\\.php$'"#, "inside double quotes"),
    (#"header_regex: {User-Agent: "\bbot"}"#, "single quotes"), ("header_regex: {User-Agent: '~*bot'}", "'(?i)bot'"),
    ("host: _", "every host"), ("method: '*'", "every method"), ("method: GET|POST", "write [GET, POST]"),
    ("method: '!GET'", "not: {method: [GET]}"), ("method: METH_POST", "write [POST]"),
    ("header: {User-Agent: '*bot*'}", "header_regex: {User-Agent: 'bot'}"),
    ("header: {User-Agent: '~*bot'}", "header_regex: {User-Agent: '(?i)bot'}"),
    ("header: {User-Agent: curl|wget}", "write [curl, wget]"), ("header: {Authorization: Basic *}", "use header_regex"),
    ("header: {Origin: 'https://*.example.org'}", #"'^https://.*\.example\.org$'"#),
    ("header: {Origin: 'https://$host'}", "has $host"), ("header: {$http_user_agent: a}", "write user-agent"),
    ("header: {'!Origin': '*'}", "under `not`"), ("header: {User_Agent: a}", "write User-Agent"),
    ("header: {X-Forwarded-For: 203.0.113.7}", "forwarded.trust"), ("header: {Keep-Alive: a}", "reaches the servers"),
    ("query: {$arg_id: a}", "write id"), ("query: {q: 'a*'}", "each whole value"), ("query: {q: a%20b}", "itself"),
    ("cookie: {'wordpress_*': '*'}", "list each name"), ("cookie: {lang: '^d.'}", "each whole value"),
    ("source: '::ffff:203.0.113.0/120'", "write 203.0.113.0/24"), ("peer: 0.0.0.0/32", "write 0.0.0.0/0"),
    ("path_regex: 'admin ^/admin'", "follows other text"), ("path_regex: '!^/public'", "negates with `not`"),
    ("path_regex: '~/admin'", "write '/admin'"), ("path_regex: '^(admin|internal)'", "write ^/"),
    ("path_regex: '^https?://[^/]+/(a|b)'", "write ^/"), ("path_prefix: '/{admin,login}'", "each path out"),
    ("path: [/a, /*.sql]", "in a route of its own"), ("header: {X-A|X-B: a}", "list each name"),
  ]

  @Test(
    "a condition that misses its requests voids an access rule, or the exception from an open route",
    arguments: missingConditions)
  func missing(_ match: String, _ words: String) throws {
    expectOne(try file("match: {\(match)}, \(Self.deny)"), words, isVoid: true)
    expectOne(try file("match: {\(match)}, \(Self.basic)"), words, isVoid: true)
    expectOne(try file("match: {not: {\(match)}}, pool: app", Self.basic), words, isVoid: true)
    expectOne(try file("match: {\(match)}, pool: app", Self.basic), words, isVoid: false)
    expectOne(try file("match: {not: {\(match)}}, \(Self.deny)"), words, isVoid: false)
  }

  @Test(
    "a condition that takes too much voids the rule that it is an exception from",
    arguments: [("path_regex: /public/*", "write path_prefix: /public"), ("source: 192.0.2.7/0", "write 192.0.2.7/32")])
  func wide(_ match: String, _ words: String) throws {
    expectOne(try file("match: {\(match)}, pool: app", Self.basic), words, isVoid: true)
    expectOne(try file("match: {not: {\(match)}}, \(Self.deny)"), words, isVoid: true)
    expectOne(
      try file("match: {host: a.example, \(match)}, pool: app", "match: {host: b.example}, \(Self.basic)"), words,
      isVoid: false)
  }

  @Test(arguments: [
    "path: [/$metadata, '/_next/[slug]/(shop)', /c++, /a b, '/admin;', /a.b]", "path_prefix: [/.git, /@scope, /~ann/]",
    "path_prefix: [/-, /_, /__debug__, '/[user-id]', '/v1/a:cancel', '/wiki/Help:a']",
    #"path_regex: ['^/a/?$', '^/*admin', '\.(png|css)$', '^/\d{4}/[a-z]{2,}', '/api/', '/a/i', '^/a%2Fb', '^/a\*$']"#,
    #"path_regex: ['(?i)^/a', '^.*/b', '^/a(\?|$)', '\p{L}', '\\', '~$', '^/~ann', '^/\{id\}']"#,
    "path: /a/b, path_prefix: /a, path_regex: b$", "host: ['*.example.org', _acme.example.org]",
    "method: [GET, M-SEARCH]",
    "header: {Accept: ['*/*', text/*], X-A: '*', X-Api-Key: 'Bearer k3+/j$.a_=', User-Agent: 'A/5.0 (b; +http://example.org)'}",
    "header_regex: {User-Agent: ['a|b', '^'], Host: '(?i)^www'}", "query: {$filter: a, discount: 50%}",
    "cookie: {__Host-id: 'a|b', session: 'x*y'}", "source: [192.0.2.7/24, '::/0', 0.0.0.0/0]",
    "path_regex: ['^ab|^/c', '^(ab|/c)', '^(en|de)?/a', 'a ^b|c']", "path_prefix: /a, path_regex: '^/(a|b)/c|^/d'",
    "header: {Referer: 'file:///a'}",
  ])
  func legitimateConditionsGetNoWarning(_ match: String) throws {
    #expect(try file("match: {\(match)}, \(Self.deny)").warnings == [])
  }

  @Test(arguments: [
    ("$remote_addr", #"{template: "{source}"}"#),
    ("$scheme://$host$uri$is_args$args", #""{scheme}://{host}{path}?{query}""#),
    ("$http_x_real_ip", "{header.x-real-ip}"), ("${host}", "{host}"), ("/$1", "/{1}"), (#"/\1"#, "/{1}"),
    ("%[src]", "{source}"), ("%[req.hdr(Host),lower]", "{authority}"), ("%ci:%cp", "{source}:{source_port}"),
    ("{http.request.remote.host}", "{source}"), ("{remote_host}", "{source}"),
    ("{http.request.header.X-A}", "{header.X-A}"),
    ("{source}", #"{template: "{source}"}"#), ("{a} $host", "{{a}} {host}"),
    ("$connection_upgrade", "no such placeholder"),
    ("%[ssl_fc]", "no such"), ("{env.ZONE}", "no such"), ("{$ZONE}", "no such"), ("Bearer ${TOKEN}", "no such"),
    ("%{REMOTE_ADDR}s", "no such"),
  ])
  func aVariableInAHeaderIsTranslated(_ value: String, _ words: String) throws {
    expectOne(try file("pool: app, headers: {request: {set: {X-A: '\(value)'}}}"), words, isVoid: false)
  }

  @Test(arguments: [
    ("redirect: {to: 'https://$host$request_uri'}", #"write "https://{host}{uri}""#),
    ("match: {path_regex: '^/(.*)'}, redirect: {to: '/new/${1}'}", #"write "/new/{1}""#),
    ("redirect: {to: 'https://%[hdr(host)]%HU'}", #"write "https://{authority}{uri}""#),
    ("pool: app, rewrite: {path: /v2/$1}", #"{template: "/v2/{1}"}"#),
    ("pool: app, rewrite: {prefix: {from: /api/*, to: /}}", "plain prefix"),
    ("pool: app, rewrite: {prefix: {from: /api, to: /$1}}", "plain prefix"),
    ("pool: app, rewrite: {location: {from: 'http://(.*)/', to: /}}", "plain beginning"),
    ("pool: app, rewrite: {location: {from: /, to: 'https://$host/'}}", #"{template: "https://{host}/"}"#),
    ("pool: app, headers: {response: {set: {A: {template: '{host} $status'}}}}", #"write "{host} {status}""#),
    ("pool: app, headers: {response: {remove: X-Debug-*}}", "list each name"),
    ("pool: app, headers: {response: {set: {-Server: a}}}", "put Server under `remove`"),
    ("pool: app, headers: {on_response: {match: {header: {Content-Type: image/*}}, set: {A: b}}}", "each whole value"),
    ("pool: app, headers: {request: {set: {Authorization: 'hunter2 $host'}}}", #"{template: "…{host}…"}"#),
    ("pool: app, rate_limit: {requests: 1, per: header $binary_remote_addr}", "`source`"),
    ("pool: app, rate_limit: {requests: 1, per: header X-Forwarded-For}", "forwarded.trust"),
    ("pool: app, auth: {forward: {pool: app, path: '/verify?rd={uri}'}}", "takes no placeholders"),
    ("pool: app, auth: {basic: file:users, realm: 'off'}", "remove `auth`"),
    ("respond: {body: 'you are {remote_host}'}", "takes no placeholders"),
    ("respond: {status: 302, headers: {Location: 'https://$host/'}}", "takes no placeholders"),
    ("static: {root: /srv/$host}", "takes no placeholders"),
    ("static: {root: /srv, index: index.html index.htm}", "single file"),
  ])
  func aRoutesValuesAreReviewed(_ route: String, _ words: String) throws {
    expectOne(try file(route), words, isVoid: false)
  }

  @Test(arguments: [
    "redirect: {to: 'https://{host}/a%20b%C3%A9%bd/$metadata?$top=1&b={{c}}'}", "respond: {body: 'only $5, or 100%'}",
    #"respond: {body: '{"path": "/users/{id}"}'}"#, "respond: {body: '<script>go(`${host}`)</script>'}",
    #"pool: app, headers: {response: {set: {NEL: '{"max_age":1}', A: '$2y$10$abc', B: {template: '{{host}}'}, C: $1.50}}}"#,
    "auth: {forward: {pool: app, path: /, copy: Remote_User}}, pool: app, rate_limit: {requests: 1, per: header Remote_User}",
  ])
  func legitimateValuesGetNoWarning(_ route: String) throws { #expect(try file(route).warnings == []) }

  @Test(arguments: [
    ("check: {http: /, host: $host}", "takes no placeholders"), ("check: {http: /, headers: {A: '%[src]'}}", "%[src]"),
    ("check: {http: /, expect: {body_contains: 'status.*ok'}}", "use body_regex"),
    ("check: {http: /, expect: {body_contains: string ok}}", "remove that word"),
    ("check: {http: /, expect: {body_regex: rstring ^ok}}", "remove that word"),
    ("check: {http: /, expect: {body_regex: '~ ok'}}", "write 'ok'"),
    (#"check: {tcp: {send: 'PING\r\n'}}"#, "double quotes"),
    ("check: {tcp: [{expect: '* OK'}, {expect: binary 00ff}]}", "{hex: BYTES}"),
    ("check: {udp: {send: a, expect: ^b}}", "literal part"),
    ("balance: {hash: {header: $remote_addr}}", "`source`"), ("balance: {hash: {cookie: $cookie_sid}}", "write sid"),
    ("affinity: {cookie: {name: $cookie_sid}}", "write sid"),
    ("when_all_down: {respond: {body: $host is down}}", "$host"),
  ])
  func aPoolsValuesAreReviewed(_ keys: String, _ words: String) throws {
    expectOne(try file(pool: keys), words, isVoid: false)
  }

  @Test func theAccessLogsTemplateIsTranslated() throws {
    let log = "log: {access: {to: stdout, format: {template: '$remote_addr %ST {request}'}}}"
    expectOne(try file(rest: log), #"write "{source} {status} {request}""#, isVoid: false)
  }

  @Test func trustingEverybodyVoidsRulesOnTheClientsAddress() throws {
    let office = "match: {not: {source: 192.0.2.0/24}}, \(Self.deny)"
    let gate = "match: {not: {peer: 198.51.100.0/24}}, \(Self.deny)"
    func trusting(_ keys: String) -> String { "pool: app, forwarded: {trust: [0.0.0.0/0, '::/0'], \(keys)}" }
    expectOne(try file(office, listener: trusting("client: x-forwarded-for")), "choose its own address", isVoid: true)
    expectOne(try file(gate, office, listener: trusting("client: x-forwarded-for")), "choose its own", isVoid: true)
    expectOne(try file(listener: trusting("client: x-forwarded-for")), "choose its own address", isVoid: false)
    #expect(try file(gate, office, listener: trusting("client: {header: CF-Connecting-IP}")).warnings == [])
    #expect(try file(office, listener: trusting("style: none")).warnings == [])
  }

  @Test func rulesThatTheListenerDefeatsAreVoid() throws {
    let cdn = "pool: app, forwarded: {trust: [198.51.100.0/24], client: x-forwarded-for, keep: X-Forwarded-For}"
    expectOne(try file("match: {source: 0.0.0.0/0}, \(Self.deny)", listener: cdn), "add \"::/0\"", isVoid: true)
    expectOne(
      try file("match: {header: {X-Forwarded-Host: a}}, \(Self.deny)", listener: cdn), "forwarded.keep", isVoid: true)
    expectOne(try file("match: {path: /a/b, not: {path_prefix: /a}}, \(Self.deny)"), "matches nothing", isVoid: true)
    let signIn = "auth: {forward: {pool: app, path: /, copy: Remote-Groups}}, pool: app"
    expectOne(try file("match: {header: {Remote-Groups: guests}}, \(Self.deny)", signIn), "before `auth`", isVoid: true)
    expectOne(
      try file("match: {not: {sni_regex: ^Admin}}, pool: app", listener: "mode: tcp"), "lower case", isVoid: true)
  }

  @Test(
    "an access rule behind a wider open route is void",
    arguments: [
      ("path_prefix: /", "path_prefix: /admin", true), ("path_prefix: /", "host: a.example", true),
      ("host: '*.example.org'", "host: admin.example.org", true), ("host: '*.example.org'", "host: example.org", false),
      ("path_regex: ^/api", "path_prefix: /api/admin", true),
      ("path_regex: '^/api/.*$'", "path_prefix: /api/admin", true),
      ("path_regex: ^/api$", "path_prefix: /api", false), ("path_regex: '^/(?!a/b)'", "path_prefix: /a", false),
      ("path_regex: '[.]php$'", "path: /admin.php", true), ("path_prefix: /api", "path_regex: '^/api/[0-9]+'", true),
      ("path_prefix: /api", "path_regex: '^/api/?x'", false), ("path_prefix: /api", "path_regex: '^/api/a|b'", false),
      ("path_prefix: /admin/", "path_prefix: /admin", false), ("path: /admin", "path_prefix: /admin", false),
      ("path_prefix: /api", "path_prefix: [/admin, /api/admin]", true),
      ("host: a.example", "host: [a.example, b.example]", true),
      ("source: 192.0.2.0/24", "source: 192.0.2.7/32", true), ("source: 192.0.2.0/25", "source: 192.0.2.0/24", false),
      ("source: [0.0.0.0/0, '::/0']", "path: /a", true), ("header: {x-a: '*'}", "header: {X-A: b}", true),
      ("path: /a, not: {method: GET}", "path: /a, not: {method: [GET, HEAD]}", true),
      ("path: /a, not: {method: [GET, HEAD]}", "path: /a, not: {method: GET}", false),
      ("path_prefix: /admin, source: 192.0.2.0/24", "path_prefix: /admin", false),
      ("path_prefix: /admin/public", "path_prefix: /admin", false),
      ("path_prefix: /api", "path_regex: '^/api/(a|b)'", true),
      ("path_prefix: /api", "path_regex: '^/api/a(/|$)'", true),
      ("path_regex: '^/api(/|$)'", "path_prefix: /api/a", true),
      ("path_regex: '^/api(/|$)'", "path_regex: ^/api", false),
      ("path_prefix: /api", "path_regex: '^/api/[(]|b[)]'", false),
    ])
  func hidden(_ first: String, _ second: String, _ isHidden: Bool) throws {
    let configuration = try file("match: {\(first)}, pool: app, exempt: yes", "match: {\(second)}, \(Self.basic)")
    if isHidden {
      expectOne(configuration, "move web/1 above web/0", isVoid: true)
    } else {
      #expect(configuration.warnings == [])
    }
  }

  @Test(
    "a hidden access rule is void only if the earlier route admits more",
    arguments: [
      (deny, false), ("redirect: {to: /}", false), ("auth: {basic: file:users, realm: Staff}, pool: app", false),
      ("auth: {basic: file:everybody}, pool: app", true), ("static: {root: /srv}", false), ("pool: sorry", false),
    ])
  func hiddenBy(_ action: String, _ isVoid: Bool) throws {
    let configuration = try file("match: {path_prefix: /a}, \(action)", "match: {path: /a/b}, \(Self.basic)")
    expectOne(configuration, "never reached", isVoid: isVoid)
  }

  @Test(
    "a condition that any client can meet voids a rule in every position",
    arguments: [
      "header: {X-API-Key: '${API_KEY}'}", "header: {Authorization: 'Bearer {env.TOKEN}'}",
      "query: {token: '{$TOKEN}'}",
      "header: {X-Access: '${ACCESS}'}", "header_regex: {X-Token: '{env.TOKEN}'}", "header: {X-Real-IP: 192.0.2.7}",
      "header: {X-Key: 'file:api.key'}", #"header: {X-Key: '{{ env "KEY" }}'}"#, "header: {X-Key: $S3}",
    ])
  func chosenByTheClient(_ match: String) throws {
    let words = match.contains("X-Real-IP") ? "forwarded.trust" : "stays literal text"
    expectOne(try file("match: {not: {\(match)}}, \(Self.deny)"), words, isVoid: true)
    expectOne(try file("match: {\(match)}, \(Self.deny)"), words, isVoid: true)
    expectOne(try file("match: {\(match)}, pool: app", Self.deny), words, isVoid: true)
  }

  @Test(arguments: [
    "header: {X-Key: 'HUNTER*'}", "header: {X-Key: 'a$HUNTER!'}", "header: {X-Key: HUNTER|b}",
    "query: {token: HUNTER%20}",
    "header_regex: {Cookie: '~*HUNTER'}", "cookie: {session: '^HUNTER'}",
  ])
  func noWarningShowsACredential(_ match: String) throws {
    let configuration = try file("match: {not: {\(match)}}, \(Self.deny)")
    expectOne(configuration, "match.not.", isVoid: false)
    #expect(!configuration.warnings.joined().contains("HUNTER"))
  }

  @Test func headersAreNoSubstituteForHostAndSource() throws {
    for match in ["header: {Host: a.example}", "header_regex: {Host: ^admin}", "header_regex: {Host: '(?i)example$'}"] {
      expectOne(try file("match: {\(match)}, \(Self.basic)"), "with `host`", isVoid: true)
      #expect(try file("match: {\(match)}, pool: app").warnings == [])
    }
    expectOne(try file("match: {header: {Host: '*.example.org'}}, pool: app"), "with `host`", isVoid: false)
    func office(_ header: String, _ forwarded: String) throws -> Configuration {
      try file(
        "match: {not: {header: {\(header): 192.0.2.7}}}, \(Self.deny)", listener: "pool: app, forwarded: {\(forwarded)}"
      )
    }
    expectOne(try office("X-Forwarded-For", "trust: [0.0.0.0/0]"), "write `source`", isVoid: true)
    expectOne(try office("X-Real-IP", "trust: [198.51.100.0/24]"), "write `source`", isVoid: false)
    #expect(try office("X-Real-IP", "trust: [198.51.100.0/24], client: {header: X-Real-IP}").warnings == [])
  }

  @Test func `a rule on a CDN's header is void if clients can bypass the CDN`() throws {
    let rule = "match: {not: {header: {CF-Connecting-IP: 192.0.2.7}}}, \(Self.deny)"
    let (gate, cdn) = (
      "match: {not: {peer: 198.51.100.0/24}}, \(Self.deny)", "pool: app, forwarded: {trust: 198.51.100.0/24"
    )
    expectOne(try file(rule), "write `source`", isVoid: true)
    expectOne(try file(rule, listener: cdn + "}"), "write `source`", isVoid: true)
    expectOne(try file(gate, rule), "write `source`", isVoid: false)
    expectOne(try file(rule, listener: "pool: app, forwarded: {trust: 0.0.0.0/0}"), "write `source`", isVoid: false)
    #expect(try file(rule, listener: cdn + ", client: {header: CF-Connecting-IP}}").warnings == [])
  }

  @Test func aRuleIsNotVoidUnlessSomebodySurelyGetsPast() throws {
    for (match, words) in [
      ("path_prefix: [/admin, '/admin/*']", "literal *"), ("header: {X-Forwarded-Host: '*'}", "is removed"),
      ("path_regex: '^/admin/*$'", "'^/admin(/|$)'"), ("header_regex: {User-Agent: '^$'}", "only an empty header"),
    ] {
      expectOne(try file("match: {\(match)}, \(Self.deny)"), words, isVoid: false)
    }
    let (wild, all) = ("match: {path: /admin/*}, ", "match: {path_prefix: /}, pool: ")
    expectOne(try file(wild + Self.basic, Self.basic), "literal *", isVoid: false)
    let open = "match: {path: /a}, pool: app"
    expectOne(try file(open, wild + Self.deny, listener: "compress: no"), "literal *", isVoid: false)
    expectOne(try file(all + "app", "respond: {status: 404}"), "never reached", isVoid: false)
    expectOne(try file(all + "sorry", "match: {path: /a}, \(Self.deny)"), "never reached", isVoid: false)
    expectOne(try file(all + "app", "match: {path: /a}, \(Self.deny)"), "never reached", isVoid: true)
    let proxied = "forwarded: {trust: [198.51.100.0/24]"
    let blocklist = "match: {source: 203.0.113.0/24}, \(Self.deny)"
    #expect(try file(blocklist, listener: "pool: app, \(proxied)}").warnings == [])
    let (office, rest) = ("match: {source: 192.0.2.0/24}, pool: app", "match: {source: 0.0.0.0/0}, \(Self.deny)")
    #expect(try file(office, rest, listener: "\(proxied), client: x-forwarded-for}").warnings == [])
  }

  @Test func conditionsOnThePathMustFitEachOther() throws {
    for match in [#"path: /login, path_regex: '\.sql$'"#, "path_prefix: /admin, path_regex: ^/wp-"] {
      expectOne(try file("match: {\(match)}, \(Self.basic)"), "one route for each", isVoid: true)
    }
  }

  @Test func allowListsThatAdmitEverybodyAreNamed() throws {
    let office = "match: {path_prefix: /admin, source: 192.0.2.0/24}, "
    for action in ["pool: app", Self.basic] {
      expectOne(try file(office + action, "match: {path: /b}, \(Self.deny)"), "refuses nobody", isVoid: true)
      #expect(try file(office + action + ", exempt: yes").warnings == [])
      #expect(try file(office + action, "match: {path_prefix: /admin}, \(Self.deny)").warnings == [])
    }
    #expect(try file(office + "pool: app, log: no").warnings == [])
    let (listed, tcp) = ("match: {source: 192.0.2.0/24}, pool: app", "mode: tcp, pool: app")
    expectOne(try file(listed, listener: tcp), "remove that `pool`", isVoid: true)
    #expect(try file(listed + ", exempt: yes", listener: tcp).warnings == [])
    #expect(try file("match: {not: {source: 192.0.2.0/24}}, \(Self.deny)", office + "pool: app").warnings == [])
    expectOne(try file("auth: {forward: {pool: app, path: /, copy: ^X-Auth-}}, pool: app"), "each name", isVoid: true)
  }

  @Test func onlyARuleForAllOfIPv6CompletesOneForAllOfIPv4() throws {
    let cdn = "pool: app, forwarded: {trust: [198.51.100.0/24], client: x-forwarded-for}"
    let all = "match: {path: /a, source: 0.0.0.0/0}, \(Self.deny)"
    expectOne(try file("match: {source: '2001:db8::/48'}, \(Self.deny)", all, listener: cdn), "::/0", isVoid: true)
    #expect(try file(all, "match: {path_prefix: /a}, \(Self.deny)", listener: cdn).warnings == [])
  }

  @Test(arguments: [("/srv/maintenance", false), ("/srv", true), ("/srv/files/", true)])
  func aHiddenRuleForFilesIsVoidOnlyIfTheirDirectoryIsServed(_ root: String, _ isVoid: Bool) throws {
    let rule = "match: {host: a.example}, auth: {basic: file:users}, static: {root: /srv/files}"
    expectOne(try file("match: {path_prefix: /}, static: {root: \(root)}", rule), "never reached", isVoid: isVoid)
  }

  @Test func aLaterRuleOrAnEarlierResponseOpensNothing() throws {
    let (wild, whole) = ("match: {path: /admin/*}, ", "match: {path_prefix: /admin}, ")
    expectOne(try file(wild + Self.basic, whole + Self.basic), "literal *", isVoid: false)
    let cdn = "pool: app, forwarded: {trust: [0.0.0.0/0], client: {header: CF-Connecting-IP}}"
    let (ping, gate) = ("match: {path: /ping}, respond: {}", "match: {not: {peer: 198.51.100.0/24}}, \(Self.deny)")
    #expect(try file(ping, gate, "match: {not: {source: 192.0.2.0/24}}, \(Self.deny)", listener: cdn).warnings == [])
  }

  @Test(
    "an open route that takes some requests of a later access rule makes it void, unless it is marked",
    arguments: [
      ("host: a.example", "path_prefix: /admin", true), ("path_regex: '[.]php$'", "path_prefix: /admin", true),
      ("path_prefix: /api", "source: 203.0.113.0/24", true), ("path: /a", "not: {source: 192.0.2.0/24}", true),
      ("host: a.example", "host: b.example", false), ("path_prefix: /api", "path_prefix: /admin", false),
      ("method: GET", "method: POST", false), ("path: /a", "path_regex: '[.]sql$'", false),
      ("path: /a/b", "not: {path_prefix: /a}", false), ("not: {path_prefix: /a}", "path: /a/b", false),
      ("path_prefix: /admin/public", "path_prefix: /admin", false),
    ], [deny, basic])
  func bypass(_ routes: (open: String, rule: String, isNamed: Bool), _ action: String) throws {
    let (open, rule) = ("match: {\(routes.open)}, pool: app", "match: {\(routes.rule)}, \(action)")
    let configuration = try file(open, rule)
    #expect(configuration.warnings.isEmpty != routes.isNamed)
    if routes.isNamed { expectOne(configuration, "bypass the later access rule web/1", isVoid: true) }
    #expect(try file(open + ", exempt: yes", rule).warnings == [])
  }

  @Test(
    "a redirect or a fixed page for strangers is an access rule, and one for everybody is none",
    arguments: ["redirect: {to: /sign-in, status: 302}", "respond: {status: 200, body: closed}"],
    ["path_prefix: /admin", "host: a.example"])
  func diversion(_ action: String, _ place: String) throws {
    let (open, office) = ("match: {path_regex: '[.]css$'}, pool: app", "source: 192.0.2.0/24")
    let (rule, everybody) = ("match: {\(place), not: {\(office)}}, \(action)", "match: {\(place)}, \(action)")
    let listed = "match: {\(place), \(office)}, pool: app"
    expectOne(try file(open, rule), "bypass the later access rule web/1", isVoid: true)
    expectOne(try file(open, listed, everybody), "bypass the later access rule web/2", isVoid: true)
    expectOne(try file("match: {\(place)}, pool: app", rule), "never reached", isVoid: true)
    expectOne(try file("match: {path: /a/*, not: {\(office)}}, \(action)"), "literal *", isVoid: true)
    #expect(try file(open + ", exempt: yes", rule).warnings == [])
    #expect(try file(rule, open).warnings == [] && file(listed, everybody, open).warnings == [])
    #expect(try file(open, everybody).warnings == [])
  }

  @Test func aRouteWithinAProtectedPathMayHaveForgottenItsPassword() throws {
    let rule = "match: {path_prefix: /admin}, \(Self.basic)"
    expectOne(try file("match: {path: /admin/export}, pool: app, compress: no", rule), "bypass", isVoid: true)
    let own = "match: {host: a.example, path_prefix: /admin}, \(Self.deny)"
    #expect(try file(own, "match: {host: a.example}, pool: app", rule).warnings == [])
  }

  @Test func voidRulesSurviveTheLimitOfFindings() throws {
    let paths = (1...100).map { "/p\($0)/*" }.joined(separator: ", ")
    let configuration = try file("match: {path: [\(paths)]}, pool: app", "match: {path: /admin/*}, \(Self.deny)")
    #expect(configuration.voidAccessRules.count == 1 && configuration.warnings.count == 41)
    #expect(configuration.warnings.last?.hasPrefix("61 more") == true)
  }

  @Test func `a void rule is an error at its route, and only a new one stops a change`() throws {
    let (void, other) = ("match: {path: /admin/*}, \(Self.deny)", "match: {path: /a}, respond: {}")
    let error = #expect(throws: SettingsError.self) { try file(void).refuseVoidAccessRules(file: "a") }
    #expect(error?.lines.first?.hasPrefix("a:1:44: an access rule is void: route web/0") == true)
    #expect(try file(other, void).voidAccessRules(since: file(void)) == [])
    #expect(try file(void).voidAccessRules(since: file(other)).count == 1)
  }

  @Test(arguments: Samples.names) func noSampleHasAVoidRule(_ name: String) throws {
    #expect(try Configuration.parse(Samples.bytes(name), file: name).voidAccessRules.isEmpty)
  }
}

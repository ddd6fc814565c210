// Placeholders, passwords, logs and the other needs of a website: what they become, and where the import must give up.

import Migration
import Settings
import Testing

@Suite("Translation of a site") struct SiteTranslationTests {
  private static let users = """

    userlist u
    group admins users bert
    user anna insecure-password swordfish groups admins
    user bert password $1$salt$swordfishswordfishswor
    user cleo insecure-password swordfish
    """
  private static let limit = """
    stick-table type ip size 1k store http_req_rate(1s)
    http-request track-sc0 src
    http-request deny if { sc_http_req_rate(0) gt 3 }
    """
  private static let canary = "\nbackend x\nmode http\nserver x 192.0.2.29:80"

  private func translate(_ lines: String, list: String? = nil) throws -> Translation {
    var surroundings = Translation.Surroundings()
    surroundings.read = { $0 == "/list" ? list : nil }
    let text = "listen web\nmode http\nbind :80\nserver a 192.0.2.21:80 check\n" + lines + Self.users
    let translation = try Translation([.init(path: "f", text: text)], surroundings)
    let configuration = try Configuration.parse(Array((translation.yaml ?? "").utf8), file: "/afloat.yaml")
    #expect(configuration.routeWarnings == [])
    return translation
  }

  @Test(arguments: [
    ("http-request set-header A {%[src]}%%", #"A: {template: "{{{source}}}%"}"#),
    ("http-request set-header A {x}", #"A: "{x}""#),
    ("http-request set-header X-Forwarded-Host %[req.hdr(Host)]", #"{template: "{authority}"}"#),
    ("http-response set-header A %s", "{server}"),
    ("http-request set-src hdr(CF-Connecting-IP) if { src 192.0.2.0/24 }", "client: {header: cf-connecting-ip}"),
    ("http-request set-path /only", "rewrite: {path: /only}"),
    (#"http-request replace-path ^/(a|b)/c$ /c/\1"#, #"{template: "/c/{1}"}"#),
    (#"http-response replace-header Location ^http://(.*) https://\1"#, "{from: http://, to: https://}"),
    ("http-request set-var(txn.h) hdr(host)\nhttp-request deny if { var(txn.h) -m str a.example }", "host: a.example"),
    ("http-request set-log-level silent if { path /up }", "log: no"),
    ("log stdout local0\noption dontlog-normal", "only: errors"),
    (
      "log stdout local0\ncapture request header A len 9\nlog-format '%ci %hr %{+Q}r'",
      #"{source} {{{header.A}}} "{request}""#
    ),
    ("compression algo gzip\ncompression type text/ application/json", #"types: ["text/*", "application/json*"]"#),
    ("use_backend x if { rand(1000) lt 50 }\(canary)", "split: {x: 5, web: 95}"),
    ("use_backend x if { urlp(v) -m found }\(canary)", #"query: {v: "*"}"#),
    ("use_backend x if { path /x }\(canary)\nerrorfile 504 /x.http", "error_pages: {504: /x.http}"),
    ("http-response return errorfile /e.http if { status ge 500 }", "intercept_errors: [5xx]"),
    ("bind :443 ssl crt /s.pem\nglobal\nssl-default-bind-ciphers AES256-SHA", "ciphers: AES256-SHA"),
    ("server b 192.0.2.22:443 check ssl verify none sni req.hdr(host)", #"name: {template: "{host}"}"#),
    ("option httpchk\nhttp-check send hdr X-Token 1", "headers: {X-Token: 1}"),
    ("backend x\nserver x 192.0.2.29:443 check check-ssl verify none", "tls: {verify: no}"),
    ("option mysql-check user a post-41", "mysql: {user: a}"), ("option redis-check", "redis: yes"),
    ("balance first", "balance: first"), ("timeout client-fin 1s\ntimeout server-fin 2s", "half_closed: 2s"),
    ("option persist\nserver b 192.0.2.22:80 check maxconn 1 maxqueue 1", "size: 100000"),
    (
      "server b 192.0.2.22:80 check\nbalance source\nbackend x\nbalance source\nserver a 192.0.2.21:1\nserver b 192.0.2.22:1",
      "affinity_group: by-source"
    ),
    ("http-after-response del-header A\nhttp-response set-header A 1", "remove: A"),
    ("http-response allow\nhttp-after-response del-header A", "remove: A"),
    (
      "http-request set-src hdr(x-forwarded-for) if { src 192.0.2.1 }\nhttp-request deny if LOCALHOST",
      "client: x-forwarded-for"
    ),
    (
      "http-request deny unless LOCALHOST\nhttp-request set-src hdr(a) if LOCALHOST\nhttp-request deny if { hdr(a) 1 }",
      "client: {header: a}"
    ),
    ("log 192.0.2.9 local0\nglobal\nlog-send-hostname", "syslog://192.0.2.9:514"),
    (#"http-request deny if { path_reg ^/d/\S+/[^?]*/[^\ ]+$ }"#, #""(?s)^/d/.+/.*/.+$""#),
    (#"http-request replace-path ^/d/([^/?\s]+)/(\S+)$ /\2/\1"#, #""(?s)^/d/([^/]+)/(.+)$""#),
    ("http-request deny unless { path_dir a }", "(?:^|[/])a(?:[/]|$)"),
    (
      "server b b.example:80 check resolvers r\nresolvers r\nnameserver n 192.0.2.9:8600",
      "resolvers: [192.0.2.9:8600]"
    ),
    ("bind :7781\nstats uri /s", "statistics_port: 7782"),
    ("global\nstats socket /run/a uid 7 mode 660 level admin", "{listen: /run/a, user: 7, mode: 660, level: admin}"),
    ("global\nstats socket /run/a", "weight: 1}"),
    ("log /dev/log local3\nlog /dev/log local1 notice\nlog-tag lb", "tag: lb\n    facility: local3"),
    ("server b 192.0.2.22:80 check\noption httpchk /primary", "expect_up: 1"),
    ("server b 192.0.2.22:80 check\noption httpchk /v1/sys/health\nhttp-check expect status 200", "expect_up: 1"),
    ("server b 192.0.2.22:80 cookie b\ncookie S insert\nglobal\nstats socket /run/lb level admin", "sticky_grace: 24h"),
    (#"http-request replace-path ^/a-(.*) /b/\1"#, #"{template: "/b/{1}"}"#),
    (#"http-request replace-path /a/(.*) /b/\1"#, #"path_regex: "(?s)/a/(.*)""#),
    ("tcp-request connection reject if { src_conn_cur ge 3 }\ntcp-request connection track-sc0 src", "per_source: 3"),
    ("option forwardfor except 192.0.2.1", "not: {source: 192.0.2.1/32}"),
    ("http-request set-header X-Forwarded-For %[src] unless LOCALHOST", "style: none"),
    ("http-request deny unless { src 192.0.2.1 }\nhttp-request set-src hdr(a)", "not: {peer: 192.0.2.1/32}"),
    (
      "option forwardfor if-none\nhttp-request set-header X-Forwarded-For %[src]",
      #"set: {X-Forwarded-For: {template: "{source}"}}"#
    ),
    (
      "option forwardfor if-none\nhttp-request del-header X-Forwarded-For",
      #"set: {X-Forwarded-For: {template: "{source}"}}"#
    ),
    ("http-response add-header A 1 unless { res.hdr_cnt(a) gt 0 }", #"not: {header: {a: "*"}}"#),
    (
      "server b 192.0.2.22:80 check\nbalance source\nbackend x\nbalance source\nserver c 192.0.2.21:1\nserver d 192.0.2.22:1",
      "{a: 192.0.2.21:1, b: 192.0.2.22:1}"
    ),
    ("global\nstats bind-process 1\nlog-send-hostname lb", "pool: web"),
    ("http-request deny if", "pool: web"),
    (
      "option forwardfor\nhttp-request set-header X-Forwarded-For %[src]",
      #"[{template: "{source}"}, {template: "{source}"}]"#
    ),
  ])
  func `these lines become keys without a loss`(_ lines: String, _ expected: String) throws {
    let translation = try translate(lines)
    #expect(translation.yaml?.contains(expected) == true)
    #expect(translation.notes.filter { $0.kind.needsDecision || $0.kind == .missing } == [])
  }

  @Test(arguments: [
    "http-request use-service prometheus-exporter if { src 192.0.2.1 }",
    "http-request deny unless LOCALHOST\nhttp-request use-service prometheus-exporter if { path /m }",
  ])
  func `a guarded exporter becomes metrics with a token, which Prometheus must be told of`(_ lines: String) throws {
    let translation = try translate(lines)
    #expect(translation.yaml?.contains("metrics: token") == true)
    #expect(translation.notes.filter(\.kind.needsDecision).map(\.kind) == [.incomplete])
  }

  @Test(arguments: [
    ("http-request set-src hdr(x-forwarded-for)", Note.Kind.incomplete),
    ("http-request set-src hdr(x-forwarded-for) if { src 0.0.0.0/0 }", .incomplete),
    ("http-request set-header A %[hdr(x-forwarded-for)]", .incomplete),
    ("http-request del-header B\nhttp-request set-header A %[hdr(b)]", .incomplete),
    ("http-request redirect location https://%[hdr(a)]/", .closed),
    ("http-request set-path /a/%[hdr(a)]\nhttp-request deny if { path /a/b }", .closed),
    ("http-request set-var(txn.a) hdr(a)\nhttp-request deny unless { var(txn.a) -m str 1 }", .closed),
    ("http-request set-var(txn.a) int(1) if { novel }\nhttp-request deny if { var(txn.a) -m found }", .closed),
    ("http-request set-var(sess.a) int(1) if { path /a }\nhttp-request deny if { var(sess.a) -m found }", .closed),
    ("http-request auth if { novel } !{ http_auth(u) }", .closed), ("http-request auth if { http_auth(u) }", .closed),
    ("http-request del-header Authorization\nhttp-request auth unless { http_auth(u) }", .closed),
    ("http-request auth unless { http_auth(v) }\nuserlist v\nuser a password !", .closed),
    ("http-request deny if { urlp(a) 1 }", .open),
    ("http-request redirect location /login if { urlp(a) 1 }", .open),
    ("use_backend x if { urlp(a) 1 }\(canary)\nhttp-request deny", .open),
    ("http-request set-src hdr(a)\nhttp-request deny unless { src 192.0.2.1 }", .open),
    (
      "http-request set-src hdr(x-forwarded-for) if { src 192.0.2.0/24 }\nhttp-request auth unless LOCALHOST || { http_auth(u) }",
      .open
    ),
    ("option forwarded\nhttp-request set-src hdr(a)\nhttp-request set-header X-Forwarded-Proto http", .open),
    ("http-request capture path len 2\nhttp-request deny if { capture.req.hdr(0) -m str /a }", .closed),
    ("log stdout local0\ncapture request header Authorization len 5\nlog-format %hr", .incomplete),
    (
      "http-request set-var(txn.a) int(1) if { src_get_gpc0 gt 0 }\nhttp-request deny if { var(txn.a) -m found }", .open
    ),
    ("use_backend x if { rand(10) 0 }\(canary)\nhttp-request deny if { path /a }", .incomplete),
    (
      "frontend f\nmode http\nbind :81\ndefault_backend web\nhttp-response return errorfile /e if { status 500 }", .open
    ),
    ("log stdout local0\nlog-format '%ci %sslc'", .incomplete),
    ("stick on src\nserver b 192.0.2.22:80 check maxconn 1 maxqueue 1", .incomplete),
    ("stats uri /s\nstats admin if TRUE", .incomplete), ("stats uri /s?key=secret", .closed),
    ("global\nstats socket 127.0.0.1:9999 level admin", .incomplete), ("global\nstats socket /etc/a", .incomplete),
    ("log /dev/log local0\nlog 192.0.2.9 local0", .incomplete), ("log /dev/log format rfc5424 local0", .incomplete),
    (#"http-response replace-header Location ^http://app(.*) https://www\1"#, .incomplete),
    ("http-request set-path /a/%[hdr(a)]", .incomplete),
    ("http-request set-path %[path,regsub(^/a,/b,i)]", .closed),
    ("http-response return errorfile /e if { status 401 403 }", .open),
    ("http-request set-src hdr(a) if LOCALHOST\nserver p 192.0.2.9:80 send-proxy", .open),
    (
      "http-request set-src hdr(a) if LOCALHOST\nhttp-request track-sc0 src\nhttp-request deny if { sc_conn_cur(0) gt 3 }",
      .open
    ),
    ("http-request track-sc0 src\nhttp-request deny if { sc_conn_cur(0) gt 3 }", .incomplete),
    ("http-request deny unless { path_reg ^/(?![^?]+[.]pdf) }", .open),
    ("http-request deny if { path_reg ^.{12} }", .open),
    ("http-request deny if { path_reg [^a-z/.] }", .open),
    ("http-request deny deny_status 503 if { path_reg ^/a/[^/]+$ }", .open),
    ("retry-on 404", .incomplete),
    ("use_backend x if { rand(1000) lt 1 }\(canary)", .incomplete),
    ("use_backend x if { rand(1000) lt 999 }\(canary)", .incomplete),
    ("http-request del-header A if { path_reg ^/a/[^/]+$ }", .open),
    ("http-request set-src hdr(a) if LOCALHOST\nredirect scheme https unless { hdr(x-forwarded-proto) https }", .open),
    ("http-request set-src hdr(a) if LOCALHOST\nhttp-request auth if { hdr_cnt(a) gt 0 } !{ http_auth(u) }", .open),
    ("bind :443 ssl crt /s.pem ssl-min-ver TLSv1.0", .incomplete),
    ("server b b.example:80 check init-addr 192.0.2.22", .incomplete),
    ("server b 192.0.2.22:80 check check-proto h2", .incomplete),
    ("backend x\nserver x 192.0.2.29:443 ssl verify none alpn h2", .incomplete),
    ("server b 192.0.2.22:80 check\nstick on hdr(a)\nstick on src", .incomplete),
    ("server b 192.0.2.22:80 check\nstick on req.cook(a)", .incomplete),
    ("redirect location /a if { hdr(host) a.example }\nhttp-request deny if { hdr(host) a.example:81 }", .incomplete),
    ("http-response add-header A 1 if { res.hdr_cnt(a) gt 1 }", .incomplete),
    ("log stdout local0\noption httplog clf", .incomplete),
  ])
  func `a near miss needs a decision`(_ lines: String, _ kind: Note.Kind) throws {
    #expect(try translate(lines).notes.first?.kind == kind)
  }

  @Test func `a password on a part of a segment reports the paths that now get 400`() throws {
    let notes = try translate("http-request auth if { path_beg /admin } !{ http_auth(u) }").notes
    #expect(notes.contains { $0.line == 5 && $0.advice.contains("path_prefix: /admin") })
  }

  @Test(arguments: [#"replace-path ^/a/([^/]+)$ /b/\1"#, "redirect location /b if { path_reg ^/a/[^/]+$ }"])
  func `a rule on one segment reports encoded slashes`(rule: String) throws {
    let notes = try translate("http-request \(rule)").notes.filter { $0.line == 5 }
    #expect(notes.contains { $0.kind == .changed && $0.advice.contains("%2F") })
  }

  @Test(arguments: [
    ("redirect location /a if { req.cook(S) -m str b }", Note.Kind?.some(.incomplete)),
    ("redirect location /a if { hdr_sub(Cookie) S=b }", .incomplete),
    ("http-request set-header A %[req.cook(S)]", .incomplete),
    ("acl b cook_beg(S) b\nhttp-request deny if b", .open),
    ("redirect location /a if { req.cook(S) -m found }", nil),
    ("redirect location /a if { req.cook(T) b }", nil),
  ])
  func `reading the value of an affinity cookie needs a decision`(_ lines: String, _ kind: Note.Kind?) throws {
    let notes = try translate(lines + "\ncookie S insert\nserver b 192.0.2.22:80 check cookie b").notes
    #expect(notes.first { $0.line == 5 && $0.kind.needsDecision }?.kind == kind)
  }

  @Test(arguments: [
    (#"replace-path ^/(.*)/$ /\1"#, true), (#"replace-path ^/(.+|a)[/]b$ /\1"#, true),
    ("redirect location /b if { path_end / }", true), (#"replace-path ^/(a|b)/c(.*) /\2"#, false),
  ])
  func `a slash after a wildcard reports encoded slashes`(rule: String, isNoted: Bool) throws {
    let notes = try translate("http-request \(rule)").notes
    let note = notes.first { $0.line == 5 && $0.advice.contains("also matches %2F") }
    #expect(note?.kind.needsDecision == (isNoted ? rule.hasPrefix("replace-path") : nil))
  }

  @Test(arguments: [
    ("if { path_sub .. }", Note.Kind.changed), ("if { path_sub -i ../ %2E%2e }", .changed),
    (#"unless !{ path_reg \.\.\/ }"#, .changed), ("if { path_sub // }", .open), ("if { path_beg // /a/.. }", .open),
    (#"if { path_reg (\.\.|//) }"#, .open), ("unless { path_sub .. }", .closed),
  ])
  func `refusing odd segments leaves the site reachable`(_ condition: String, _ kind: Note.Kind) throws {
    let translation = try translate("http-request deny " + condition)
    #expect(translation.notes.first?.kind == kind)
    #expect(translation.yaml?.contains("pool: web") == (kind != .closed))
  }

  @Test(arguments: [
    ("http-request set-src hdr(x-forwarded-for,1) if LOCALHOST", "last address"),
    ("http-request set-src urlp(a) if LOCALHOST", "only a header"),
    ("http-request set-src hdr(a) if LOCALHOST METH_GET", "its condition"),
    ("http-request track-sc0 src\nhttp-request set-src hdr(a) if LOCALHOST", "line 5 runs first"),
    ("default_backend x\(canary)\nhttp-request set-src hdr(a) if LOCALHOST", "of the frontend"),
    ("http-request set-src hdr(a)\nhttp-request set-src hdr(b)", "only one header"),
  ])
  func `a lost set-src names its own obstacle`(_ lines: String, _ cause: String) throws {
    #expect(try translate(lines).notes.contains { $0.kind == .incomplete && $0.advice.contains(cause) })
  }

  @Test(arguments: [
    ("http-response add-header Set-Cookie S=", ", split: {x: 5, y: 95}}"),
    ("cookie S insert\nserver c 192.0.2.28:80 cookie ", "- {split: {x: 5, y: 95}}"),
  ])
  func `a canary that a cookie pins keeps its share`(_ pin: String, _ route: String) throws {
    let rules =
      "use_backend x if { cook(S) x }\nuse_backend x if !{ cook(S) -m found } { rand(100) lt 5 }\ndefault_backend y"
    let translation = try translate(
      "\(rules)\(Self.canary)\n\(pin)x\nbackend y\nmode http\nserver y 192.0.2.27:80\n\(pin)y")
    #expect(translation.yaml?.contains(route) == true)
    #expect(translation.notes.first?.kind == .incomplete)
  }

  @Test func `an external check keeps its search path`() throws {
    let scripts = try translate("option external-check\nexternal-check path /opt/bin\nexternal-check command /c")
      .scripts
    #expect(scripts.first?.text.contains("export PATH=/opt/bin\n") == true)
  }

  @Test(arguments: [
    ("redirect scheme https unless { ssl_fc }", Note.Kind.needless), ("http-request lua.guard", .missing),
    ("redirect scheme https unless { ssl_fc }\nbind :443 ssl crt-list /absent", .missing),
  ])
  func `an unreached rule is a loss only if HAProxy could reach it`(_ lines: String, _ kind: Note.Kind) throws {
    let notes = try translate("frontend f\nuse_backend web if METH_GET\nmode http\nbind :81\n" + lines).notes
    #expect(notes.filter { $0.line == 6 }.map(\.kind) == [kind])
  }

  @Test func `a pool whose names have different resolvers needs a decision`() throws {
    let servers = "server b b.example:80 check resolvers r\nserver c c.example:80 check\n"
    let translation = try translate(servers + "resolvers r\nnameserver n 192.0.2.9:53")
    #expect(translation.notes.contains { $0.line == 7 && $0.kind == .incomplete })
  }

  @Test func `passwords appear only in the file of their group`() throws {
    let translation = try translate("http-request auth unless { http_auth_group(u) admins }")
    #expect(translation.passwordFiles.map(\.path) == ["u-admins.htpasswd"])
    #expect(
      translation.passwordFiles[0].text.hasSuffix("\nanna:{PLAIN}swordfish\nbert:$1$salt$swordfishswordfishswor\n"))
    #expect(translation.yaml?.contains("swordfish") == false)
  }

  @Test(arguments: [
    ("/a.pem\n/b.pem [verify required ca-file /c.pem] b.example", "client_names: [b.example]"),
    ("/b.pem [verify required ca-file /c.pem]", "client_auth: required"),
    ("/a.pem\n/b.pem [verify required ca-file /c.pem]", "CLOSED"),
    ("/b.pem [verify required ca-file /c.pem] b.example\n/a.pem", "CLOSED"),
    ("/a.pem [verify required ca-file /d.pem] a.example\n/b.pem [verify required ca-file /c.pem] b.example", "CLOSED"),
  ])
  func `a list of certificates keeps its demands or closes the bind`(_ list: String, _ expected: String) throws {
    #expect(try translate("bind :443 ssl crt-list /list", list: list).yaml?.contains(expected) == true)
  }

  @Test(arguments: ["http-request deny unless { http_auth_pass swordfish }", #"tcp-check send AUTH\ swordfish"#])
  func `a note quotes no password`(_ line: String) throws {
    #expect(try translate(line).yaml?.contains("swordfish") == false)
  }

  @Test func `copied credentials are reported without being quoted`() throws {
    let notes = try translate("option httpchk\nhttp-check send hdr X-Token swordfish").notes
    #expect(notes.contains { $0.advice.hasPrefix("Line 6 may hold credentials") })
    #expect(!Note.report(notes).joined().contains("swordfish"))
  }

  @Test func `a rate limit needs a decision only behind a password`() throws {
    let auth = "\nhttp-request auth unless { http_auth(u) }\n"
    let (behind, before) = (try translate(auth + Self.limit), try translate(Self.limit + auth))
    #expect(behind.notes.first?.kind == .incomplete)
    #expect(before.notes.first?.kind == .changed)
  }

  @Test func `a threshold that becomes no limit is not fitted to a range`() throws {
    let notes = try translate("tcp-request connection track-sc0 src\nhttp-request deny if { src_get_gpc0 gt 0 }").notes
    #expect(notes.filter { $0.line == 6 }.map(\.kind) == [.open])
  }
}

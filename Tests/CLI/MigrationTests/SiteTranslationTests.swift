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
  private static let canary = "\nbackend x\nmode http\nserver x 192.0.2.29:80"

  private func translate(_ lines: String, list: String? = nil) throws -> Translation {
    var surroundings = Translation.Surroundings()
    surroundings.read = { $0 == "/list" ? list : nil }
    let text = "listen web\nmode http\nbind :80\nserver a 192.0.2.21:80 check\n" + lines + Self.users
    let translation = try Translation([.init(path: "f", text: text)], surroundings)
    _ = try Configuration.parse(Array((translation.yaml ?? "").utf8), file: "/afloat.yaml")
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
    ("compression algo gzip\ncompression type text/ application/json", #"types: ["text/*", application/json]"#),
    ("use_backend x if { rand(1000) lt 50 }" + canary, "split: {x: 5, web: 95}"),
    ("use_backend x if { urlp(v) -m found }" + canary, #"query: {v: "*"}"#),
    ("use_backend x if { path /x }" + canary + "\nerrorfile 504 /x.http", "error_pages: {504: /x.http}"),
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
    ("http-request use-service prometheus-exporter if { src 192.0.2.1 }", "metrics: token"),
    ("http-after-response del-header A\nhttp-response set-header A 1", "remove: A"),
    ("http-response allow\nhttp-after-response del-header A", "remove: A"),
    (
      "http-request set-src hdr(x-forwarded-for) if { src 192.0.2.1 }\nhttp-request deny if LOCALHOST",
      "client: x-forwarded-for"
    ),
    ("bind :7780\nstats uri /s", "listen: 127.0.0.1:7781"),
    (
      "http-request deny unless LOCALHOST\nhttp-request use-service prometheus-exporter if { path /m }",
      "metrics: token"
    ),
  ])
  func `these lines become keys without a loss`(_ lines: String, _ expected: String) throws {
    let translation = try translate(lines)
    #expect(translation.yaml?.contains(expected) == true)
    #expect(translation.notes.filter { $0.kind.needsDecision || $0.kind == .missing } == [])
  }

  @Test(arguments: [
    ("http-request set-src hdr(x-forwarded-for)", Note.Kind.incomplete),
    ("http-request set-src hdr(x-forwarded-for) if { src 0.0.0.0/0 }", .incomplete),
    ("http-request set-header A %[hdr(x-forwarded-for)]", .incomplete),
    ("http-request del-header B\nhttp-request set-header A %[hdr(b)]", .incomplete),
    ("http-request deny unless { src 192.0.2.1 }\nhttp-request set-src hdr(a)", .closed),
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
    ("use_backend x if { urlp(a) 1 }" + canary + "\nhttp-request deny", .open),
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
    ("use_backend x if { rand(10) 0 }" + canary + "\nhttp-request deny if { path /a }", .incomplete),
    (
      "frontend f\nmode http\nbind :81\ndefault_backend web\nhttp-response return errorfile /e if { status 500 }", .open
    ),
    ("log stdout local0\nlog-format '%ci %sslc'", .incomplete),
    ("stick on src\nserver b 192.0.2.22:80 check maxconn 1 maxqueue 1", .incomplete),
    ("server b 127.0.0.1:81 check\nlisten s\nmode http\nbind :81\nstats uri /", .incomplete),
  ])
  func `a near miss needs a decision`(_ lines: String, _ kind: Note.Kind) throws {
    #expect(try translate(lines).notes.first?.kind == kind)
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

  @Test func `a threshold that becomes no limit is not fitted to a range`() throws {
    let notes = try translate("tcp-request connection track-sc0 src\nhttp-request deny if { src_get_gpc0 gt 0 }").notes
    #expect(notes.filter { $0.line == 6 }.map(\.kind) == [.open])
  }
}

// Translations, line by line. Every result goes through Afloat's own reader; integration/features/migration compares behaviour.

import Control
import Migration
import Primitives
import Settings
import Testing

@Suite("Translation") struct TranslationTests {
  private func translate(_ texts: String..., files: [String: String] = [:]) throws -> (yaml: String, notes: [Note]) {
    var surroundings = Translation.Surroundings()
    surroundings.members = [1, 2].map { .init(name: "n\($0)", address: IPAddress(v4: 0xc000_020a + $0)) }
    surroundings.read = { files[$0] }
    let translation = try Translation(texts.map { .init(path: "f", text: $0) }, surroundings)
    if let yaml = translation.yaml {
      #expect(try Configuration.parse(Array(yaml.utf8), file: "/afloat.yaml").routeWarnings == [])
    }
    return (translation.yaml ?? "", translation.notes)
  }

  private func site(_ lines: String) -> String {
    "listen web\nmode http\nbind :80\nserver a 192.0.2.21:80 check\n" + lines
  }

  private func instance(_ lines: String) -> String {
    "vrrp_instance web {\ninterface eth0\nvirtual_ipaddress { 192.0.2.100/24 }\n\(lines)\n}\n"
  }

  @Test(arguments: [
    ("", true), ("acl p path_beg /p\nuse_backend b if p || h", true), ("mode tcp", false), ("default_backend b", false),
    ("use_backend b if !h", false), ("use_backend b unless h", false), ("acl h src 192.0.2.9", false),
    ("http-request deny", false), ("frontend other\nbind :81\ndefault_backend b", false),
  ])
  func `a frontend without a mode gets mode http if it passes only HTTP`(_ lines: String, _ isHTTP: Bool) throws {
    let (yaml, notes): (String, [Note]) = try translate(
      "frontend f\nbind :80\nacl h hdr(host) a.example\nuse_backend b if h\n\(lines)\nbackend b\nserver s 192.0.2.21:80"
    )
    #expect(yaml.contains("response: 24h") == isHTTP)
    #expect(notes.contains { $0.kind.needsDecision } != isHTTP)
  }

  @Test(
    "HAProxy's lines become these keys",
    arguments: [
      ("stick on payload_lv(43,1)\nserver b 192.0.2.22:80", "affinity: source"),
      ("srvtimeout 90000", "response: 90s"),
      ("server b 192.0.2.22:80 check on-marked-up shutdown-backup-sessions", "on_failback: reset"),
      ("mode tcp\nserver b 192.0.2.22:80 check backup", "on_failback: finish"),
      (
        "listen x\nbind :81\nmode tcp\nserver a 192.0.2.23:80 on-marked-up shutdown-backup-sessions\n"
          + "server b 192.0.2.24:80 backup", "on_down: finish"
      ),
      (
        "listen x\nbind :81\nmode tcp\ndefault-server on-marked-up shutdown-backup-sessions\n"
          + "server a 192.0.2.23:80\nserver b 192.0.2.24:80 backup", "on_failback: reset"
      ),
      ("cookie JSESSIONID prefix\nserver b 192.0.2.22:80 cookie b", "{name: JSESSIONID, set_by: server}"),
      ("balance hdr(X-User)", "{hash: {header: X-User}}"),
      (#"option httpchk HEAD /up HTTP/1.1\r\nHost:\ example.org"#, "http: /up, method: HEAD, host: example.org"),
      ("option httpchk\nhttp-check expect rstatus (2|3)[0-9][0-9]", "status: 200-399"),
      ("option pgsql-check user a", "postgresql: {user: a}"),
      (#"reqrep ^([^\ :]*)\ /cam/(.*) \1\ /\2"#, "{from: /cam, to: /}"),
      (#"reqrep ^([^\ ]*\ /)cam[/]?(.*) \1\2"#, "{from: /cam, to: /}"),
      (#"rspadd X-A:\ it\'s\ \"b\""#, #"X-A: 'it''s "b"'"#),
      ("http-request set-path /app%[path]", "{from: /, to: /app/}"),
      (#"option httpchk\#nhttp-check expect rstring '^O[$]K\$$'"#, #"^O[$]K\$\Z"#),
      ("bind :::81", #""*:81", "[::]:81""#),
      ("bind :443 ssl crt /s.pem novel verify required ca-file /c.pem", "client_ca: /c.pem, client_auth: required"),
      ("server b 192.0.2.22:443 ssl verify none", "tls: {verify: no}"),
      ("backend x\nserver-template s 5 app.example:80", "{dns: app.example, port: 80}"),
      ("bind :81 proto h2", "http2: yes"),
      ("default-server proto h2", "http2: yes"),
      ("default-server proto h2\ntimeout client 2s\ntimeout server 1h", "tunnel: 1h"),
      ("backend x\nmode http\nserver s 192.0.2.22:81 proto h2", "protocol: h2"),
      ("errorfile 503 /e.http", "{503: /e.http}"),
      ("log 192.0.2.9 local0", "syslog://192.0.2.9:514"),
      ("", "timeouts: {connect: 2m, response: 24h}"),
      ("", "timeouts: {request_head: 24h, idle: 24h, client_body: 24h, tunnel: 168h}"),
      ("timeout server 15min", "response: 15m"),
      ("timeout check 10s\ntimeout connect 1s", "{tcp: yes, every: 2s, fast: 2s, down: 2s, timeout: 1s}"),
      ("option redispatch\ncookie S insert\nserver b 192.0.2.22:80 check cookie b", "attempts: 3, same_server: 2,"),
      ("option redispatch\nbalance leastconn\nserver b 192.0.2.22:80 check", "attempts: 3, pause: 1s,"),
      ("option redispatch\nbalance source\nserver b 192.0.2.22:80 check", "attempts: 3, same_server: 3,"),
      ("option forwarded\nhttp-request set-header X-Forwarded-Prefix /app", "X-Forwarded-Prefix: /app"),
      ("http-after-response set-header X-A 1", "always: yes"), ("http-request del-header X-A -m str", "remove: X-A"),
      ("http-request redirect location https://a.example keep-query", "https://a.example?{query}"),
      ("http-request redirect location /a?b keep-query", "/a?b&{query}"),
      ("log 192.0.2.9 local0\nlog-format %HP%HQ", "{path}?{query}"),
      ("retry-on empty-response", "on: [lost_connection, reused_connection]"),
      ("maxconn 50000\nglobal\ntune.http.maxhdr 200", "{connections: 50000, headers: 200}"),
      ("bind :443 ssl crt /s.pem alpn http/1.1", "http2: no"),
      ("http-request set-header X-Forwarded-For %[src]", "remove: X-Forwarded-For"),
      ("http-request set-header X-Forwarded-For %[src]", "style: x-forwarded-for"),
      ("option forwarded", "forwarded: {style: both, via: no, underscores: yes}"),
      ("http-request set-header X-Scheme %[ssl_fc,iif(https,http)]", "X-Scheme: http}"),
      ("backend x\nserver s 192.0.2.29:81 backup\nserver r 192.0.2.22", "{r: 192.0.2.22:80}"),
    ])
  func keys(_ lines: String, _ expected: String) throws {
    #expect(try translate(site(lines)).yaml.contains(expected))
  }

  @Test func `the report names the sessions that a drain now ends`() throws {
    let lines: String =
      "listen x\nbind :81\nmode tcp\ndefault-server on-marked-up shutdown-backup-sessions on-marked-down shutdown-sessions\n"
      + "server a 192.0.2.23:80\nserver b 192.0.2.24:80 backup"
    #expect(try translate(site(lines)).notes.contains { "\($0)".contains("now ends the server") })
  }

  @Test func `on-marked-up has no effect on a backup`() throws {
    let lines: String = "server b 192.0.2.22:80 check backup on-marked-up shutdown-backup-sessions"
    #expect(try !translate(site(lines)).yaml.contains("on_failback"))
  }

  @Test(
    "a guard that cannot be carried over leaves no way to the pool",
    arguments: [
      "http-request auth unless { http_auth(x) }", "http-request deny if { src -f /absent }", "http-request lua.guard",
      "http-request deny if undefined", "http-request deny if { hdr(x_y) 1 }", "http-request deny if { path_sub %2e }",
      "http-request allow if { rand lt 5 }\nhttp-request deny", "redirect location /in unless { var(txn.a) -m found }",
      "http-request set-src urlp(a)\nhttp-request deny if { src 192.0.2.1 }", "reqideny ^x",
      "http-request set-path %[path,lower]",
      "http-request deny if { src bad.example }",
    ])
  func closes(_ lines: String) throws {
    let (yaml, notes) = try translate(site(lines))
    #expect(!yaml.contains("pool: web") && notes.first?.kind == .closed)
  }

  @Test(
    "protection that is lost is reported as open",
    arguments: [
      "http-response deny", "rate-limit sessions 5", "http-request deny if { sc0_get_gpc0 gt 0 }", "filter spoe",
      "http-reqest deny", ".if defined(A)\nhttp-request deny\n.endif",
    ])
  func opens(_ lines: String) throws {
    #expect(try translate(site(lines)).notes.first?.kind == .open)
  }

  @Test(
    "unknown words are reported",
    arguments: ["novel 1", "option novel", "bind :81 novel", "server b b.example:1 novel 1"])
  func unknown(_ line: String) throws {
    #expect(try translate(site(line)).notes.contains { $0.line == 5 && $0.kind == .incomplete })
  }

  @Test func `a bundle of certificates is listed file by file`() throws {
    let yaml = try translate(site("bind :443 ssl crt /s.pem"), files: ["/s.pem.rsa": "", "/s.pem.ecdsa": ""]).yaml
    #expect(yaml.contains("[/s.pem.ecdsa, /s.pem.rsa]"))
  }

  @Test func `a lost exemption from the limit of connections needs a decision`() throws {
    let limit = "tcp-request connection reject if { src_conn_cur ge 10 }\ntcp-request connection track-sc1 src"
    let notes = try translate(site("tcp-request connection accept if { src 192.0.2.1 }\n" + limit)).notes
    #expect(notes.contains { $0.kind == .incomplete && $0.advice.contains("every client") })
  }

  @Test func `a server that may choose its protocol needs a decision`() throws {
    let notes = try translate(site("server b 192.0.2.22:443 ssl verify none alpn h2,http/1.1")).notes
    #expect(notes.contains { $0.kind == .incomplete && $0.advice.contains("gRPC") })
  }

  @Test("rules that multiply beyond the limit close the listener") func overflow() throws {
    let rules = (1...30).map { "http-request set-header A\($0) 1 if { hdr(b\($0)) 1 }\n" }.joined()
    #expect(try !translate(site(rules)).yaml.contains("pool: web"))
  }

  @Test(
    "a route before a redirect of strangers is marked as intended",
    arguments: ["unless { src 192.0.2.0/24 }", "if { path_beg /admin } !{ src 192.0.2.0/24 }", "if { path /old }"])
  func beforeRedirect(_ condition: String) throws {
    let (yaml, _) = try translate(
      "frontend f\nmode http\nbind :80\nuse_backend css if { path_end .css }\ndefault_backend app\n"
        + "backend css\nmode http\nserver s 192.0.2.22:80\n"
        + "backend app\nmode http\nhttp-request redirect location /in \(condition)\nserver s 192.0.2.21:80")
    #expect(yaml.contains("exempt: yes") == condition.contains("src"), "\(yaml)")
  }

  @Test("a long list is split over routes") func longList() throws {
    // Afloat's lists have no dotted masks, so this one is copied.
    let list = (1...300).map { "2001:db8::\($0)\n" }.joined() + "192.0.2.0/255.255.255.0"
    let (yaml, notes) = try translate(site("http-request deny unless { src -f /l }"), files: ["/l": list])
    #expect(yaml.contains("2001:db8::300/128") && notes.first?.kind == .changed)
  }

  @Test(
    "routes name a list of addresses, unless they need its entries",
    arguments: [
      ("acl a src -f /l 192.0.2.9\nhttp-request deny if a", "source: [192.0.2.9/32, file:/l]", false),
      ("http-request deny unless { src -f l }", "not: {source: file:/l}", false),
      ("http-request set-src hdr(x-forwarded-for) if { src -f /l }", "trust: [file:/l]", false),
      ("listen t\nbind :25\nserver m 192.0.2.22:25\ntcp-request connection reject if { src -f /l }", "file:/l", false),
      ("http-request deny if { src -f /l } { src 198.51.0.0/16 }", "source: 198.51.100.0/24", true),
      ("http-request set-src hdr(a) if { src -f /l } { src 198.51.0.0/16 }", "trust: [198.51.100.0/24]", true),
    ])
  func lists(_ lines: String, _ expected: String, _ isCopied: Bool) throws {
    let list = "# blocked\n198.51.100.0/24\n2001:db8::1\n"
    let (yaml, notes) = try translate(site(lines), files: ["/l": list, "l": list])
    #expect(yaml.contains(expected), "\(yaml)")
    #expect(notes.contains { $0.advice.contains("are copied") } == isCopied)
    #expect(notes.contains { $0.advice.contains("keep that file") } != isCopied)
  }

  @Test(
    "advice fits the whole line and its section, not only the keyword",
    arguments: [
      ("stick on dst", "only one server"), ("stick on dst\nserver b 192.0.2.22:80 check", "Mark all but one"),
      ("stick on dst\nserver b 192.0.2.22:80 check backup", "After a failover"),
      ("stick on hdr(a)", "only one server"), ("stick-table type ip size 1 store gpc0", "own counters"),
      ("http-request set-header X-A: 1", "Write X-A,"), ("http-response set-header X/A 1", "at most 64 letters"),
      ("http-response set-header Date 1", "manages Date"),
      ("http-request del-header Proxy-Authorization", "always removes"),
      ("http-check send hdr X-A: 1\noption httpchk", "Write X-A,"),
      ("source 0.0.0.0:1025-65535", "ip_local_port_range"), ("source 0.0.0.0", "not needed"),
      ("server b 192.0.2.22:80 source 0.0.0.0:1025-65535", "ip_local_port_range"),
      ("server b 192.0.2.22:80 source 192.0.2.5", "accept that address"),
      ("source 0.0.0.0 interface eth1", "choose the interface"), ("source 0.0.0.0 usesrc clientip", "X-Forwarded-For"),
      ("use_backend web if { path_beg /a }\nmode tcp", "path_beg in mode tcp"),
      ("option originalto", "{local_address}"), ("option transparent", "client asked for"),
      ("monitor-net 192.0.2.0/24", "match.source"), ("no option checkcache", "not needed"),
      ("no option abortonclose", "cannot switch"), ("server b 192.0.2.22:80 check check-via-socks4", "connects like"),
    ])
  func fits(_ lines: String, _ words: String) throws {
    let advice = try translate(site(lines)).notes.filter { $0.line == 5 }.map(\.advice)
    #expect(advice.contains { $0.contains(words) }, "\(advice)")
  }

  @Test(arguments: ["", " backup"]) func `a table with one entry becomes one writer`(_ option: String) throws {
    let servers = (1...3).map { "server s\($0) 192.0.2.2\($0):3306 check on-marked-down shutdown-sessions\(option)\n" }
    let (yaml, notes) = try translate(
      "listen db\nmode tcp\nbind :3306\nbalance leastconn\nstick-table type ip size 1\nstick on dst\n"
        + servers.joined())
    let pools = try Configuration.parse(Array(yaml.utf8), file: "/afloat.yaml").pools
    #expect(pools.count == 1 && yaml.contains("balance: one") && yaml.contains("192.0.2.23"), "\(yaml)")
    #expect(!notes.contains { $0.kind == .incomplete }, "\(notes)")
  }

  @Test(
    "doubtful text is refused",
    arguments: [
      "listen a\nbind \"$PORT\"", "listen a\nbind \":80", ".if feature(LUA)\n.endif", "global_defs { } }", "include /a",
    ])
  func refused(_ text: String) {
    #expect(throws: TranslationFault.self) { try translate(text, files: ["/a": "include /a"]) }
  }

  @Test(
    "keepalived's lines become these keys",
    arguments: [
      ("state BACKUP\npriority 90", "prefer: [n2, n1]"), ("nopreempt ! why", "failback: never"),
      ("state MASTER\nnopreempt", "failback: at_once"), ("state MASTER\npreempt_delay 300", "failback: at_once"),
      ("$D=300\n@n1 preempt_delay ${D}\n@^n1 nopreempt", "failback: 5m"),
      ("", "\n  apply: yes\n"),
      ("unicast_peer\n{\n192.0.2.12\n}", "transport: unicast"),
      ("track_interface { eth1 }", "{interface: eth1, strict: yes}"),
      (
        "smtp_alert }\nglobal_defs {\nnotification_email { a@example.org }\nsmtp_server 192.0.2.9", "smtp: 192.0.2.9:25"
      ),
      (
        "}\nvirtual_server 192.0.2.100 25 {\nreal_server 192.0.2.21 26 { weight 2 }",
        "{address: 192.0.2.21:26, weight: 2}"
      ),
    ])
  func vips(_ lines: String, _ expected: String) throws {
    #expect(try translate(instance(lines)).yaml.contains(expected))
  }

  @Test(
    "a tracked script is kept unless it needs HAProxy",
    arguments: [
      ("/usr/bin/killall -0 haproxy", "changed"), ("test ! -f /etc/haproxy/maintenance", "kept"),
      ("curl http://127.0.0.1:8080/stats", "kept"), ("curl http://127.0.0.1:8404/stats", "incomplete"),
      ("echo show info | socat - /run/lb", "incomplete"), ("/unreadable/check_haproxy", "incomplete"),
      ("/bin/sh -c 'pidof haproxy && test ! -f /etc/maint'", "incomplete"),
    ])
  func tracked(_ command: String, _ fate: String) throws {
    let (yaml, notes) = try translate(
      site("listen s\nbind :8404\nstats enable\nglobal\nstats socket /run/lb"),
      instance("track_script { c }") + "vrrp_script c {\nscript \"\(command)\"\n}")
    let found = notes.first { $0.directive == "vrrp_script c" }?.kind.rawValue ?? "kept"
    #expect(found == fate)
    #expect(yaml.contains("strict: yes") == (fate == "kept"))
  }

  @Test(
    "a serious loss is incomplete, and names the nearest equal",
    arguments: [
      ("bind quic4@:443 ssl crt /s.pem", "Alt-Svc"), ("bind :21,:30000-32767", "split"),
      ("http-request set-header X-Network %[src,ipmask(24)]", "placeholders"),
      ("server b /run/b.sock", "IP address"), ("server b 192.0.2.22 check", "port"),
      ("server b 192.0.2.22:80 check id 1\nbalance first", "Reorder"),
      ("server b 192.0.2.22:80 check\nbalance uri", "query"),
      ("server b 192.0.2.22:80 check\nbalance url_param id", "source"),
      ("server b 192.0.2.22:80 check cookie b\ncookie S insert domain example.org", "domain"),
      (
        "server b 192.0.2.22:80 check\nbalance source\nbackend x\nbalance source\nserver c 192.0.2.22:1\nserver a 192.0.2.21:1",
        "affinity_group"
      ),
      ("server b 192.0.2.22:80\noption httpchk", "all servers"), ("server b 192.0.2.22:80 track x/b", "MAINT"),
      ("server b 192.0.2.22:443 check ssl ca-file /c.pem", "`tls.name`"),
      ("server b 192.0.2.22:443 check ssl verify none sni req.hdr(a)", "`tls.name`"),
      ("option httpchk\nhttp-check send hdr X-Token %[date]", "raw request"),
      ("option tcp-check\ntcp-check connect\ntcp-check connect port 81", "script"),
      ("http-response set-header X-Cipher %sslc", "servers send"), ("unique-id-header X-Id", "X-Request-ID"),
      ("option forwarded", "trust"),
      ("option forwarded\nhttp-request set-header X-Forwarded-Proto https", "style"),
      ("resolvers consul\nnameserver a 192.0.2.9:8600", "resolver"), ("log-forward logs", "separate service"),
    ])
  func losses(_ line: String, _ equal: String) throws {
    #expect(try translate(site(line)).notes.contains { $0.kind == .incomplete && $0.advice.contains(equal) })
  }

  @Test(
    "keepalived's lost services and addresses are incomplete",
    arguments: [
      "}\nvirtual_server 192.0.2.100 53 {\nprotocol UDP", "}\nvirtual_server fwmark 1 {",
      "virtual_rules { from 198.51.100.0/24 table 1 }", "track_script { absent }",
    ])
  func lostWithKeepalived(_ lines: String) throws {
    #expect(try translate(instance(lines)).notes.first?.kind == .incomplete)
  }

  @Test(arguments: [
    ("203.0.113.0/24 via 192.0.2.1", "{to: 203.0.113.0/24, via: 192.0.2.1}"),
    ("default gw 192.0.2.1 metric 5 table main", "{to: 0.0.0.0/0, via: 192.0.2.1, metric: 5}"),
    ("default via fe80::1 dev eth0", #"{to: "::/0", via: fe80::1, interface: eth0}"#),
    ("inet6 default dev eth0", #"{to: "::/0", interface: eth0}"#),
    (
      "src 192.0.2.100 to 203.0.113.7 dev eth1 scope link table 7",
      "{to: 203.0.113.7/32, interface: eth1, source: 192.0.2.100, table: 7}"
    ),
  ])
  func `virtual routes move with the VIP`(_ line: String, _ entry: String) throws {
    let (yaml, notes) = try translate(instance("virtual_routes {\n\(line)\n}"))
    #expect(yaml.contains("routes: [\(entry)]") && !notes.contains { $0.kind == .incomplete })
  }

  @Test(arguments: [
    "blackhole 203.0.113.0/24", "203.0.113.0/24 via 192.0.2.1 or 192.0.2.2", "203.0.113.0/24 via 192.0.2.1 table isp",
    "203.0.113.0/24", "203.0.113.1/24 dev eth0", "203.0.113.0/24 via 2001:db8::1", "203.0.113.0/24 dev eth0 onlink",
    "203.0.113.0/24 via",
  ])
  func `a virtual route is never imported in part`(_ line: String) throws {
    let (yaml, notes) = try translate(instance("virtual_routes {\n\(line)\n}"))
    #expect(!yaml.contains("routes:") && notes.contains { $0.kind == .incomplete && $0.advice.contains("route") })
  }

  @Test func `a virtual route goes to the VIP of its network`() throws {
    let lines = "virtual_ipaddress { 198.51.100.100/24 dev eth1 }\nvirtual_routes { default via 198.51.100.1 }"
    let vips = try Configuration.parse(Array(translate(instance(lines)).yaml.utf8), file: "/afloat.yaml").vips
    #expect(vips.filter { !$0.routes.isEmpty }.map(\.interface) == ["eth1"])
  }

  @Test(arguments: [
    "global\nlua-load /a.lua", "errorloc 503 /sorry", "option h1-case-adjust-bogus-client", "bind :81 maxconn 5",
    "retries 999",
    "bind /a.sock\nglobal\nunix-bind mode 600",
    "use_backend b if METH_CONNECT\nbackend b\nmode http\nserver s 192.0.2.22:3128",
  ])
  func `every loss needs a decision`(_ lines: String) throws {
    #expect(try translate(site(lines)).notes.contains { $0.kind.needsDecision })
  }

  @Test(
    "lines that lose nothing need no decision",
    arguments: [
      "errorfile 408 /dev/null", "server b 192.0.2.22:80 check cookie b", "http-request deny if METH_CONNECT",
      "log-format %ci",
      "backend unused\nmode http\nhttp-request deny", "global\nunix-bind mode 600",
      "http-request set-header Connection close",
      "balance uri", "maxconn 100", "option redispatch", "cookie S insert domain example.org", "compression algo gzip",
      "server b 192.0.2.22:443 check ssl ca-file /c.pem verifyhost b.example", "option forwardfor except 127.0.0.0/8",
      "http-request set-header X-Forwarded-Ssl on", "option forwarded\nhttp-request set-header X-Forwarded-Proto http",
    ])
  func safe(_ lines: String) throws {
    #expect(try translate(site(lines)).notes.filter(\.kind.needsDecision) == [])
  }

  @Test(
    "direct routing and UDP become direct listeners where they can",
    arguments: [
      ("lb_kind DR\nlb_algo wlc", "", "mode: direct"), ("", "lvs_method DR", "mode: direct"),
      ("lb_kind DR\nreal_server 198.51.100.1 53 { weight 1 }", "", "mode: direct"),
      ("lb_kind DR\nreal_server 127.0.0.1 53 { weight 1 }", "", "mode: tcp"),
      ("lb_kind DR", "SMTP_CHECK {\n}", "timeout: 5s"),
      ("lb_kind DR\nconnect_timeout 8\nretry 1", "retry 4\nTCP_CHECK {\n}", "timeout: 8s, fall: 5"),
      ("lb_kind DR\nreal_server 192.0.2.22 54 { weight 1 }", "", "192.0.2.22:53"),
      ("lb_kind DR\nsorry_server 192.0.2.22 53", "", "backup: yes"),
      ("lb_kind DR\npersistence_timeout 60", "", "affinity: source"),
      ("protocol UDP", "", "192.0.2.100:53/udp"), ("protocol UDP\nops", "", "session: none"),
      ("protocol UDP\nreal_server 192.0.2.22 54 { weight 1 }", "", "ipvsadm"),
      ("protocol UDP", "UDP_CHECK {\npayload 00ff\nrequire_reply\n}", #"{send: {hex: "00ff"}, expect: ""}"#),
      ("protocol UDP", "DNS_CHECK {\ntype A\nname a.b\n}", #"expect: {hex: "016101620000010001"}"#),
      ("protocol UDP", "UDP_CHECK { connect_timeout 1 }", #"check: {udp: {send: ""}}"#),
      ("lb_kind DR\nlb_algo fo", "", "prefers one server"),
      ("protocol UDP", "MISC_CHECK { misc_path /x }", #"udp: {send: ""}"#),
    ])
  func direct(_ service: String, _ server: String, _ expected: String) throws {
    let block = "virtual_server 192.0.2.100 53 {\n\(service)\nreal_server 192.0.2.21 53 {\n\(server)\n}\n}\n"
    let yaml = try translate(instance("") + block).yaml
    #expect(yaml.contains(expected))
    #expect(yaml.contains("mode: direct") != yaml.contains("adopt: keepalived"))
  }

  @Test("a UDP timeout is kept, and a lost check or passive FTP needs a decision") func virtualServer() throws {
    let server = "real_server 192.0.2.21 {\nTCP_CHECK { connect_port 1 }\nTCP_CHECK { connect_port 2 }\n}"
    let services = ["TCP", "UDP"].map { "virtual_server 192.0.2.100 21 {\nlb_kind DR\nprotocol \($0)\n\(server)\n}\n" }
    let (yaml, notes) = try translate(instance("") + "global_defs { lvs_timeouts udp 20 }\n" + services.joined())
    #expect(yaml.contains("session: 20s"))
    for text in ["check is ignored", "Passive FTP"] {
      #expect(notes.contains { $0.kind == .incomplete && $0.advice.contains(text) })
    }
  }

  @Test("a prefixed cookie warns that sessions end") func prefixedCookie() throws {
    #expect(try translate(site("cookie X prefix dynamic")).notes.contains { $0.advice.contains("sessions end") })
  }

  @Test("a sync group is one VIP, and the peer's file gives the order") func pair() throws {
    let rest =
      "vrrp_sync_group g { group { web b } }\nvrrp_instance b {\ninterface eth0\nvirtual_ipaddress { 192.0.2.101 } }"
    let (yaml, notes) = try translate(instance("priority 150") + rest, instance("priority 200\nnotify /x") + rest)
    #expect(yaml.contains("[192.0.2.100/24, 192.0.2.101/32]") && yaml.contains("prefer: [n2, n1]"))
    #expect(notes.map(\.directive) == ["notify /x"])
  }

  @Test("a sync group on two interfaces is a group of two VIPs") func group() throws {
    let rest: String =
      "vrrp_sync_group g { group { web b } }\nvrrp_instance b {\ninterface eth1\nvirtual_ipaddress { 198.51.100.101 } }"
    let (yaml, _) = try translate(instance("priority 150") + rest, instance("priority 200") + rest)
    #expect(yaml.split(separator: "\n").count { $0.hasSuffix(" group: g") } == 2)
  }
}

extension Configuration {
  /// An import must not produce routes that look like mistakes.
  var routeWarnings: [String] { warnings.filter { $0.contains("route ") } }
}

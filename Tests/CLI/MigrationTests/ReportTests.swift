// The report has notes about the file itself, and each remedy exists in the mode of its line.

import Migration
import Testing

@Suite struct `The import's report` {
  private func notes(_ text: String) throws -> [Note] { try Translation([.init(path: "f", text: text)]).notes }

  private func site(_ mode: String, _ lines: String = "") -> String {
    "listen \(mode)\nmode \(mode)\nbind :\(mode == "tcp" ? 25 : 80)\nserver a 192.0.2.21:80\n\(lines)\n"
  }

  @Test(arguments: [["http"], ["tcp"], ["tcp", "http"]])
  func `has one note for all general differences`(_ modes: [String]) throws {
    let notes: [Note] = try notes(modes.map { site($0) }.joined())
    #expect(notes.map(\.kind) == [.changed] && notes[0].advice.contains("import.md#general-differences"))
    #expect(notes[0].advice.contains("HTTP") == modes.contains("http"))
  }

  @Test func `prints the same advice once`() throws {
    let lines: String = "daemon\nnbproc 1\nchroot /a"
    let report: [String] = Note.report(try notes(site("tcp", "global\n" + lines)))
    #expect(report.count { $0.contains("systemd unit") } == 1 && report.count { $0.hasPrefix("  f:") } == 4)
  }

  @Test(arguments: [
    ("server b 192.0.2.22:3128", "absolute URL"), ("bind :3142", "absolute URL"),
    ("server Squid-2 192.0.2.22:8080", "absolute URL"), ("option http-use-proxy-header", "absolute URL"),
    ("http-request deny if { path_beg /a/ }", "/%61"), ("http-request deny unless { path /a }", "/%61"),
    ("http-request auth if { path /a } !{ http_auth(u) }\nuserlist u\nuser a insecure-password b", "/ADMIN"),
    ("http-request deny if { path_beg /admin }", "/ADMIN"),
    ("bind :443 ssl crt /s.pem verify required ca-file /c.pem", "421"),
  ])
  func `names a difference of HTTP only where it applies`(_ lines: String, _ words: String) throws {
    for (text, applies) in [(site("http", lines), true), (site("tcp", lines), false), (site("http"), false)] {
      #expect(try notes(text).contains { $0.advice.contains(words) } == applies, "\(text)")
    }
  }

  @Test(arguments: ["server b 192.0.2.22:80 track x/b", "default-server track x/b\nserver b 192.0.2.22:80"])
  func `says that a tracking server misses maintenance`(_ lines: String) throws {
    let text: String = site("tcp", lines)
    #expect(try notes(text).contains { $0.kind == .incomplete && $0.line == 5 && $0.advice.contains("MAINT") })
    #expect(try Translation([.init(path: "f", text: text)]).yaml?.contains("check: tcp") == true)
  }

  @Test(arguments: [
    "source 0.0.0.0 usesrc clientip", "rate-limit sessions 5", "global\nmaxconnrate 5", "global\nlua-load /a.lua",
    "errorfile 503 /absent\ntcp-request connection reject if { src 192.0.2.1 }\nfrontend f\nbind :26\nerrorfile 503 /absent",
    "listen s\nmode http\nbind :7000\nstats uri /\nglobal\nmaxconnrate 5",
    "monitor-net 192.0.2.0/24", "option originalto", "unique-id-header X-Id", "errorloc 503 /a",
    "compression minsize 1",
    "option http-buffer-request", "option checkcache", "filter cache a", "server b 192.0.2.22:80 cookie b",
    "server b 192.0.2.22:80 send-proxy-v2-ssl", "server b 192.0.2.22:80 ssl verify none sni ssl_fc_sni",
    "server b 192.0.2.22:80\nbalance rdp-cookie", "server b 192.0.2.22:80\nstick on req.payload(0,4)",
    "tcp-request connection reject if { src_conn_rate gt 5 }", "tcp-request connection track-sc0 src",
    "stick-table type ip size 1 store conn_rate(1s)", "tcp-request content reject if { req.len gt 5 }",
    "tcp-request connection set-src ipv4(192.0.2.1)", "tcp-request content capture req.ssl_sni len 9",
    "use_backend b if { req.len gt 5 }\nbackend b\nserver b 192.0.2.22:80",
    "use_backend b if { rand(1000) lt 5 }\nbackend b\nserver b 192.0.2.22:80",
  ])
  func `advises no feature of HTTP in mode tcp`(_ lines: String) throws {
    let advice: [String] = try notes(site("tcp", lines)).map(\.advice)
    let features: [String] = [
      "X-", "rate_limit", "cookie`", "a cookie", "or cookie", "a header", "path,", "`respond`", "error_pages",
      "forwarded",
      "http-request", "request's host", "`compress`", "`cache`", "client_body", "Cache-Control", "redirect", "log: no",
      "Routes respond",
    ]
    #expect(advice.count > 1 && !advice.contains { text in features.contains { text.contains($0) } }, "\(advice)")
  }

  @Test(arguments: [
    "listen a\nbind :25\nserver a 192.0.2.21:25\nlisten b\nmode http\nbind :80\nserver a 192.0.2.21:80",
    "frontend a\nbind :80\ndefault_backend b\ndefaults\nbackend b\nmode http\nserver a 192.0.2.21:80",
  ])
  func `keeps the advice for a line of the defaults that also reaches HTTP`(_ proxies: String) throws {
    #expect(try notes("defaults\noption originalto\n" + proxies).contains { $0.line == 2 && $0.kind == .incomplete })
  }
}

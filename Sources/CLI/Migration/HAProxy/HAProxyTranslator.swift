// Turns the sections of haproxy.cfg into pools, listeners and the few global keys.

import Primitives

final class HAProxyTranslator {
  let sections: [Section]
  let draft: Draft
  let global: [Directive]
  private(set) var backends: [String: Section] = [:]
  /// The pool of each backend that has servers.
  var pools: [String: String] = [:]
  let forwarding: Forwarding
  /// Values of `isHTTP` whose general differences are in the report.
  var notedModes: Set<Bool> = []

  init(sections: [Section], draft: Draft) {
    self.sections = sections
    self.draft = draft
    forwarding = Forwarding(sections)
    global = sections.filter { $0.kind == "global" }.flatMap(\.lines)
  }

  func translate() {
    var proxies: [Section] = []
    for section in sections where section.kind.isOne(of: "global defaults frontend backend listen") {
      section.head.take()
      guard section.isFrontend || section.isBackend else { continue }
      if section.isDisabled {
        section.head.noteBlock(.needless, "This section is left out, because it is disabled.")
      } else {
        proxies.append(section)
      }
    }
    for backend in proxies where backend.isBackend {
      backends[backend.name] = backend
      pools[backend.name] = addPool(backend)
    }
    let rules = RuleBook(self)
    for frontend in proxies where frontend.isFrontend { addListeners(frontend, rules) }
    for proxy in proxies { rules.noteUnreached(proxy) }
    draft.others["balancer"] = .of(["threads": global.take("nbthread").flatMap { $0.number($0[1], 1...64) }])
    addLog(proxies.filter(\.isFrontend))
    noteNameServers()
  }

  /// Names that only HAProxy's own name servers know would leave their servers without an address.
  private func noteNameServers() {
    let system = draft.surroundings.read("/etc/resolv.conf")?.fields ?? []
    for section in sections where section.kind == "resolvers" {
      let addresses = section.lines.all("nameserver").map { SocketAddress($0[2].after("udp@") ?? $0[2]) }
      if !addresses.allSatisfy({ ["", "53"].contains($0?.port) && system.contains($0?.host ?? "") }) {
        section.head.noteBlock(
          .incomplete,
          "This section is ignored: Afloat uses the system resolver, which has different name servers. "
            + "Make sure that the system resolver can look up the servers' names."
        )
      }
    }
  }

  /// `base` is crt-base or ca-base.
  func path(_ name: String, base: String, for line: Directive) -> String {
    if name.hasPrefix("/") { return name }
    if let folder = global.take(base)?[1] { return (folder.before("/") ?? folder) + "/" + name }
    line.note(
      .incomplete,
      "The path \(name) is now relative to the directory of Afloat's configuration file. "
        + "Copy \(name) to that directory, or use its absolute path.")
    return name
  }

  private func addLog(_ frontends: [Section]) {
    for section in sections {
      _ = section.option(among: "httplog tcplog httpslog")
      for line in section.lines.all("log", "global") { line.take() }
    }
    let targets = frontends.flatMap { $0.lines.all("log") }.flatMap { $0[1] == "global" ? global.all("log") : [$0] }
    for line in targets
    where !line.words(from: 3).contains(where: { $0.isOne(of: "notice warning err crit alert emerg") }) {
      guard let target = Self.logTarget(line[1]) else { continue }
      draft.others["log"] = .of(["access": .of(["to": .text(target), "format": "hap"])])
      if target == "stdout" {
        line.take()
      } else {
        line.note(
          .changed,
          "This target becomes `log.access.to`. "
            + "All listeners now log to it, always with the tag afloat and priority local0.info.")
      }
      return
    }
  }

  private static func logTarget(_ text: String) -> String? {
    if text.isOne(of: "stdout stderr fd@1 fd@2") { return "stdout" }
    if text.hasPrefix("/") { return "syslog" }
    guard let address = SocketAddress(text.after("udp@") ?? text),
      IPAddress(address.host) != nil || HostName.isValid(address.host)
    else { return nil }
    return "syslog://" + address.host.withPort(address.port.port ?? 514)
  }
}

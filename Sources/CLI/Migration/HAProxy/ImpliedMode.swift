// A frontend without `mode` is in mode tcp, yet HAProxy lets it choose a backend by the first request's host or path. If no
// other protocol can reach a server, mode http serves the same clients.

struct ImpliedMode {
  let sections: [Section]

  /// The sections, with `mode http` added to such frontends and to their backends.
  func applied() -> [Section] {
    var heads: Set<ObjectIdentifier> = []
    let named: [String: [Section]] = Dictionary(grouping: sections.filter { $0.kind == "backend" }, by: \.name)
    // By a backend's name: the sections that may send connections there. A rule with a computed name is under "%".
    var senders: [String: Set<ObjectIdentifier>] = [:]
    for section in sections {
      for line in section.lines(starting: ["use_backend", "default_backend"]) {
        senders[line[1].contains("%") ? "%" : line[1], default: []].insert(ObjectIdentifier(section.head))
      }
    }
    for frontend in sections where frontend.kind == "frontend" && frontend.lines.allSatisfy(isNeutral) {
      let rules: [Directive] = frontend.all("use_backend")
      let own: Set<ObjectIdentifier> = [ObjectIdentifier(frontend.head)]
      let backends: [Section] = rules.compactMap { senders[$0[1]] == own ? named[$0[1]]?.first : nil }
      guard !rules.isEmpty, backends.count == rules.count, senders["%"] ?? own == own,
        rules.allSatisfy({ needsRequest($0, in: frontend) }), backends.flatMap(\.lines).allSatisfy(isNeutral)
      else { continue }
      frontend.head.note(
        .changed,
        "This frontend has no `mode`, but passes only HTTP, so it becomes a listener in mode http. "
          + "Afloat routes each request, whereas HAProxy routed a connection by its first request.")
      heads.formUnion(own.union(backends.map { ObjectIdentifier($0.head) }))
    }
    return sections.map { section -> Section in
      guard heads.contains(ObjectIdentifier(section.head)) else { return section }
      let mode: Directive = Directive(
        .haproxy, file: section.head.file, line: section.head.line, words: ["mode", "http"])
      return Section(head: section.head, inherited: section.inherited + [mode], hasImpliedMode: true)
    }
  }

  /// Whether the condition names only ACLs on headers and paths, and negates none.
  private func needsRequest(_ rule: Directive, in frontend: Section) -> Bool {
    guard rule[2] == "if" else { return false }
    return rule.words(from: 3).filter { !$0.isOne(of: "or ||") }.allSatisfy { name -> Bool in
      let tests: [String] = frontend.all("acl", name).map { $0[2] }
      return !tests.isEmpty
        && tests.allSatisfy { $0.hasPrefix("hdr") || $0.hasPrefix("req.hdr") || $0.hasPrefix("path") }
    }
  }

  /// Other lines may admit further protocols, or would start to act on traffic in mode http.
  private func isNeutral(_ line: Directive) -> Bool {
    switch line[0] {
    case "option": line[1].isOne(of: "redispatch dontlognull httpchk")
    case "balance": line[1].isOne(of: "roundrobin static-rr leastconn first source")
    case "http-request": line[1] == "capture"
    default: line[0].isOne(of: "bind acl use_backend server default-server timeout retries maxconn")
    }
  }
}

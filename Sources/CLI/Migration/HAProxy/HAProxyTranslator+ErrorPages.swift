// `errorfile` lines. HAProxy prefers a backend's page to the frontend's, while Afloat's pages belong to the listener.

extension HAProxyTranslator {
  /// The `errorfile` lines of a proxy, with those of the `http-errors` sections that it names.
  func errorFiles(_ proxy: Section) -> [Directive] {
    proxy.lines.flatMap { line -> [Directive] in
      guard line[0] == "errorfiles",
        let group = sections.first(where: { $0.kind == "http-errors" && $0.name == line[1] })
      else { return line[0] == "errorfile" ? [line] : [] }
      group.head.take()
      let wanted = line.take().words(from: 2)
      return group.lines.all("errorfile").filter { wanted.isEmpty || wanted.contains($0[1]) }
    }
  }

  func errorPages(_ frontend: Section, _ used: [Section]) -> YAML? {
    func usable(_ proxy: Section) -> [Directive] {
      errorFiles(proxy).filter { (400...599).contains(Int($0[1]) ?? 0) && $0[2] != "/dev/null" }
    }
    var pages = Mapping()
    for line in usable(frontend) { pages[line[1]] = .text(path(line.take()[2], base: "", for: line)) }
    let backends = used.filter { pools[$0.name] != nil }
    for status in backends.flatMap(usable).map({ $0[1] }).distinct {
      let own = backends.map { backend in usable(backend).last { $0[1] == status } }
      if own.map({ $0?[2] }).distinct.count == 1 {
        for case let line? in own { pages[status] = .text(path(line.take()[2], base: "", for: line)) }
        continue
      }
      let common = usable(frontend).last { $0[1] == status }?[2]
      for case (let backend, let line?) in zip(backends, own) where line.take()[2] != common {
        if status != "503" || !addSorryPage(of: backend, line) {
          line.note(
            .missing,
            "Clients now get this backend's error page only from deny rules. "
              + "For other errors, they get the listener's error page.")
        }
      }
    }
    return pages.value
  }

  /// False for a pool with a fallback pool, which leaves no room for a page.
  private func addSorryPage(of backend: Section, _ line: Directive) -> Bool {
    guard let name = pools[backend.name], case .map(var pool) = draft.pools[name] else { return false }
    let page = YAML.map(ActionReader(line: line, proxy: backend, translator: self).errorPage(503))
    guard pool["when_all_down"] ?? page == page else { return false }
    pool["when_all_down"] = page
    draft.pools[name] = .map(pool)
    line.note(
      .changed,
      "This page becomes the pool's `when_all_down`, so clients get it while all servers are down. "
        + "When the queue is full, they get the listener's error page instead."
    )
    return true
  }
}

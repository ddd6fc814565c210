// `errorfile` lines. A backend's page takes precedence over the frontend's, as a pool's does over the listener's.

extension HAProxyTranslator {
  /// The `errorfile` lines of a proxy, with those of the `http-errors` sections that it names.
  func errorFiles(_ proxy: Section) -> [Directive] {
    proxy.lines(starting: ["errorfile", "errorfiles"]).flatMap { line -> [Directive] in
      guard line[0] == "errorfiles",
        let group = sections.first(where: { $0.kind == "http-errors" && $0.name == line[1] })
      else { return line[0] == "errorfile" ? [line] : [] }
      group.head.take()
      let wanted = line.take().words(from: 2)
      return group.all("errorfile").filter { wanted.isEmpty || wanted.contains($0[1]) }
    }
  }

  /// Returns the listener's pages, and gives the pools those that differ.
  func errorPages(_ frontend: Section, _ used: [Section]) -> YAML? {
    let common = pages(errorFiles(frontend))
    for backend in used {
      guard let pool = pools[backend.name] else { continue }
      var own = pages(errorFiles(backend))
      for entry in common.entries where own[entry.key] == entry.value { own[entry.key] = nil }
      add(own, to: pool)
    }
    return common.value
  }

  /// Runs after all routes are known.
  func finishErrorPages(_ proxies: [Section]) {
    for pool in draft.pools.entries.map(\.key) {
      guard let routes = interceptions[pool] else { continue }
      var pages = Mapping()
      // The first rule for a status wins.
      for entry in routes[0].flatMap(\.pages.entries) where pages[entry.key] ?? pages["\(entry.key.prefix(1))xx"] == nil
      {
        pages[entry.key] = entry.value
      }
      let agree = routes.map { $0.map(\.pages) }.distinct.count == 1
      if agree { add(pages, to: pool, intercepts: true) }
      for rule in routes.joined() {
        rule.line.note(
          agree ? .changed : .open,
          agree
            ? "This rule becomes the pool's `intercept_errors`. Afloat has one page per status for the servers' errors and its own."
            : "Clients now get the error responses of \(pool), because `intercept_errors` would apply to all routes to that pool."
        )
      }
    }
    for line in proxies.flatMap(errorFiles) where !line.isTaken && line[2] != "/dev/null" {
      line.note(.needless, "This page is left out, because no imported HTTP listener can send it.")
    }
  }

  private func pages(_ lines: [Directive]) -> Mapping {
    var pages = Mapping()
    for line in lines where (400...599).contains(Int(line[1]) ?? 0) && line[2] != "/dev/null" {
      pages[line[1]] = .text(path(line.take()[2], base: "", for: line))
    }
    return pages
  }

  /// The fallback pools of the backend's backups get the pages too.
  private func add(_ pages: Mapping, to first: String, intercepts: Bool = false) {
    var next = pages.isEmpty ? nil : first
    while let name = next, var pool = draft.pools[name]?.mapping {
      var all = pool["error_pages"]?.mapping ?? Mapping()
      all.merge(pages)
      pool["error_pages"] = all.value
      if intercepts { pool["intercept_errors"] = .list(pages.entries.map { .word($0.key) }) }
      draft.pools[name] = .map(pool)
      next = pool["when_all_down"]?.mapping?["pool"]?.string
    }
  }
}

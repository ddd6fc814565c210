// A cookie that gets other values from Afloat than from HAProxy, so lines that read its value stop working.

struct AffinityCookie {
  let name: String
  private let serverValues: [String]

  init?(of backend: Section) {
    guard backend.isBackend, backend.isHTTP else { return nil }
    let values = backend.lines.filter { $0[0].contains("server") }.compactMap { $0.words.value(after: "cookie") }
    let line = backend.lines.last { $0[0].isOne(of: "cookie appsession") }
    if let line, line[0] == "appsession" || line.words.contains("dynamic") || !values.isEmpty {
      name = line[1]
    } else if let sample = backend.all("stick").map({ Sample($0[2]) }).first(where: { $0.name.contains("cook") }) {
      name = sample.argument
    } else {
      return nil
    }
    serverValues = values
  }

  static func noteReaders(in proxies: [Section]) {
    let cookies: [AffinityCookie] = proxies.compactMap(AffinityCookie.init)
    for proxy in proxies where !cookies.isEmpty {
      let lines: [Directive] = proxy.lines.filter { line in
        line.isTaken && line[0] != "stick"
          && line.words.contains { $0.contains("(") && $0.lowercased().contains("cook") }
      }
      if lines.isEmpty { continue }
      for cookie in cookies { cookie.noteReaders(among: lines, of: proxy) }
    }
  }

  private func noteReaders(among lines: [Directive], of proxy: Section) {
    for line in lines where readsValue(line) {
      let rules =
        line[0] == "acl"
        ? proxy.lines.filter { $0.words.contains(line[1]) || $0.words.contains("!" + line[1]) } : [line]
      let guards = rules.flatMap { $0.words.prefix(3) }.contains {
        $0.isOne(of: "allow deny reject block tarpit silent-drop auth")
      }
      line.note(
        guards ? .open : .incomplete,
        "Afloat writes its own values into the affinity cookie \(name), so this line no longer sees the values that it expects. "
          + "Test only whether the cookie exists (`-m found`), or use a separate cookie that the application sets.")
    }
  }

  func readsValue(_ line: Directive) -> Bool {
    line.words.indices.contains { place in
      let (word, operands) = (line[place], Array(line.words(from: place + 1).prefix { !$0.isOne(of: "{ } if unless") }))
      if operands.value(after: "-m") == "found" { return false }
      if word.contains("hdr"), word.lowercased().contains("(cookie") {
        return operands.contains { operand in
          serverValues.contains(operand.parts("=").last ?? "")
            || operand.lowercased().contains(name.lowercased()) && operand.dropLast().contains("=")
        }
      }
      return word.contains("(\(name))") && word.contains("cook") && !word.contains("cook_cnt")
    }
  }
}

// A section of haproxy.cfg with the lines that it inherits.

struct Section {
  let head: Directive
  let inherited: [Directive]
  /// HAProxy has it in mode tcp; see `ImpliedMode`.
  var hasImpliedMode: Bool = false
  private let index: LineIndex = LineIndex()

  var kind: String { head[0] }
  var name: String { head[1] }
  var lines: [Directive] { inherited + head.children }
  var isFrontend: Bool { kind == "frontend" || kind == "listen" }
  var isBackend: Bool { kind == "backend" || kind == "listen" }
  var isHTTP: Bool { take("mode")?[1] == "http" }
  var isSticky: Bool { !lines(starting: ["cookie", "appsession", "stick", "persist"]).isEmpty }
  var isDisabled: Bool { last(of: "disabled enabled")?[0] == "disabled" }
  /// The option that closes connections after each response.
  var closing: Directive? {
    option(among: "httpclose forceclose http-server-close http-keep-alive").flatMap {
      $0[1].hasSuffix("close") ? $0 : nil
    }
  }

  /// The lines that start with one of these texts of one or two words, in their order. A leading `no` does not count.
  func lines(starting starts: [String]) -> [Directive] { index.lines(starting: starts, of: self) }

  /// As the methods of a list of directives, but without a search. A large frontend is asked once for each of its rules.
  func all(_ start: String...) -> [Directive] { candidates(start).filter { $0.words.starts(with: start) } }
  @discardableResult func take(_ start: String...) -> Directive? { candidates(start).take(starting: start) }

  private func candidates(_ start: [String]) -> [Directive] {
    lines(starting: [start.drop { $0 == "no" }.prefix(2).joined(separator: " ")])
  }

  /// The rules that count clients in a stick table.
  var trackingLines: [Directive] {
    let found: [Directive] = index.tracking ?? lines.filter { $0.words.contains { $0.hasPrefix("track-sc") } }
    index.tracking = found
    return found
  }

  /// Takes the lines with these keywords, and returns the last.
  func last(of keywords: String) -> Directive? {
    lines(starting: keywords.fields).filter { $0[0] != "no" }.map { $0.take() }.last
  }

  /// The same for options that exclude each other.
  func option(among names: String) -> Directive? {
    var chosen: Directive?
    for line in lines(starting: ["option"]) {
      if line[0] == "option", line[1].isOne(of: names) { chosen = line.take() }
      if line[0] == "no", line[2].isOne(of: names), line.take()[2] == chosen?[1] { chosen = nil }
    }
    return chosen
  }

  /// HAProxy's 0 means no limit, which becomes Afloat's longest time.
  func timeout(_ name: String, hours: Int = 24) -> YAML? {
    let old = ["connect": "contimeout", "client": "clitimeout", "server": "srvtimeout"][name]
    let found = lines(starting: ["timeout \(name)"] + [old].compactMap(\.self)).filter { $0[0] != "no" }.map {
      $0.take()
    }
    guard let line = found.last, let text = line.words.last else { return nil }
    return text.milliseconds() == 0 ? .word("\(hours)h") : line.duration(text, 10...hours * 3_600_000)
  }
}

/// It is filled at the first question, which comes after the section's last line has been parsed.
private final class LineIndex {
  private var lines: [Directive] = []
  /// By the first word, and by the first two.
  private var places: [String: [Int]] = [:]
  var tracking: [Directive]?

  func lines(starting starts: [String], of section: Section) -> [Directive] {
    if lines.isEmpty {
      lines = section.lines
      for (place, line) in lines.enumerated() {
        let first: Int = line.words.firstIndex { $0 != "no" } ?? 0
        places[line[first], default: []].append(place)
        places["\(line[first]) \(line[first + 1])", default: []].append(place)
      }
    }
    let found: [Int] = starts.count == 1 ? places[starts[0]] ?? [] : starts.flatMap { places[$0] ?? [] }.sorted()
    return found.map { lines[$0] }
  }
}

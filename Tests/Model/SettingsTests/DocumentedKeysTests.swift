// For every row of docs/reference/configuration.md, a reload names the changed key.
// The values come from the row. integration/docs/examples.yaml has the file, and values for the rows that offer none.

import Foundation
import Settings
import Testing
import Yams

/// NAME becomes a name that is valid everywhere.
private func read(_ path: String) throws -> String {
  try String(contentsOf: Samples.folder.deletingLastPathComponent().appendingPathComponent(path), encoding: .utf8)
    .replacing("NAME", with: "one")
}

private struct Row {
  let key: String
  let values: [String]

  static func all() throws -> [Row] {
    var (rows, prefix): ([Row], String?) = ([], nil)
    for line in try read("docs/reference/configuration.md").split(separator: "\n", omittingEmptySubsequences: false) {
      let cells = line.split(separator: "|").map { $0.trimmingCharacters(in: .whitespaces) }
      if line.hasPrefix("| key") {
        prefix = cells[0].split(separator: "`").dropFirst().map { "\($0)." }.joined()
      } else if !line.hasPrefix("|") {
        prefix = nil
      } else if let prefix, line.hasPrefix("| `") {
        rows.append(Row(key: prefix + cells[0].filter { $0 != "`" }, values: values(in: cells[3])))
      }
    }
    return rows
  }

  /// The words in backticks, the ends of a range, and yes or no.
  private static func values(in cell: String) -> [String] {
    let words = cell.matches(of: /`(.+?)`/).map { String($0.1) }
    let ends = cell.matches(of: /(\d[\w%]*) to (\d[\w%,]*)/).flatMap { [String($0.1), $0.2.filter { $0 != "," }] }
    return words + ends + ["yes", "no"].filter { cell.split(separator: ", ").contains($0[...]) }
  }
}

extension Node {
  /// A copy with the value at the path. A list stands for its first entry, and `~` removes the key.
  fileprivate func setting(_ path: ArraySlice<String>, to value: Node) -> Node {
    guard let key = path.first else { return value }
    if var list = sequence, !list.isEmpty {
      list[0] = list[0].setting(path, to: value)
      return .sequence(list)
    }
    var map = mapping ?? [:]
    let inner: Node = (map[key] ?? Node.mapping([:])).setting(path.dropFirst(), to: value)
    map[key] = inner.scalar?.string == "~" ? nil : inner
    return .mapping(map)
  }

  fileprivate func setting(_ key: String, to value: Node) -> Node {
    setting(key.split(separator: ".").map(String.init)[...], to: value)
  }

  /// `settings` maps whole keys to their values.
  fileprivate func applying(_ settings: Node) -> Node {
    (settings.mapping ?? [:]).reduce(self) { $0.setting($1.key.string ?? "", to: $1.value) }
  }
}

private struct Examples {
  private let all: Node

  init() throws { all = try #require(try compose(yaml: read("integration/docs/examples.yaml"))) }

  private func entries(_ section: String, where fits: (String) -> Bool) -> [Node] {
    let found = (all[section]?.mapping ?? [:]).filter { fits($0.key.string ?? "") }
    return found.sorted { $0.key.string?.count ?? 0 > $1.key.string?.count ?? 0 }.flatMap { $0.value.array() }
  }

  /// The variants of the file that concern the key, the nearest first, and then the plain file.
  func files(for key: String) -> [Node] {
    guard let plain = all["file"] else { return [] }
    let variants: [Node] = entries("variants") { "\(key).".hasPrefix("\($0).") }
    return variants.map { plain.applying($0) } + [plain]
  }

  /// The file with each value of the row's key.
  func changes(of row: Row, in file: Node) -> [Node] {
    let own: [Node] = row.values.compactMap { try? compose(yaml: $0) }
    let further: [Node] = entries("values") { ".\(row.key)".hasSuffix(".\($0)") }
    let joint: [Node] = entries("joint") { $0 == row.key }
    return joint.map { file.applying($0) } + (own + further).map { file.setting(row.key, to: $0) }
  }
}

@Suite struct DocumentedKeysTests {
  /// The lines of the first change of this key that is valid and means something.
  private func changes(of row: Row, _ examples: Examples) -> [String] {
    for file in examples.files(for: row.key) {
      var before = try? parse(serialize(node: file))
      for changed in examples.changes(of: row, in: file) {
        guard let after = try? parse(serialize(node: changed)) else { continue }
        if let lines = before?.changes(to: after), !lines.isEmpty { return lines }
        before = after
      }
    }
    return []
  }

  @Test func `a reload names the changed key for every row of the reference`() throws {
    let (rows, examples) = (try Row.all(), try Examples())
    #expect(rows.count > 400)
    for row in rows {
      let lines = changes(of: row, examples)
      // A default shows at the listeners and pools that inherit it.
      let key = row.key.trimmingPrefix("defaults.")
      let named = lines.map { $0.prefix { $0 != " " && $0 != ":" }.replacing(/\[.*?\]/, with: "") + "." }
      let advice: String = lines.isEmpty ? "add a value or a variant to integration/docs/examples.yaml" : "\(lines)"
      #expect(named.contains { $0.hasPrefix("\(key).") }, "\(row.key): \(advice)")
    }
  }
}

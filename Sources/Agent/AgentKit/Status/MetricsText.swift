// Writes metrics in the text format of Prometheus (version 0.0.4). Every name gets the prefix `afloat_`.

package struct MetricsText: CustomStringConvertible {
  private var text = ""

  package init() {}

  package var description: String { text }

  package enum Kind: String { case gauge, counter, histogram }

  package mutating func family(_ name: String, _ kind: Kind, _ help: String) {
    text += "# HELP afloat_\(name) \(help)\n# TYPE afloat_\(name) \(kind.rawValue)\n"
  }

  package mutating func sample(_ name: String, _ labels: [(String, String)], _ value: String) {
    text += "afloat_\(name)\(Self.written(labels)) \(value)\n"
  }

  private static func written(_ labels: [(String, String)]) -> String {
    labels.isEmpty ? "" : "{" + labels.map { "\($0.0)=\"\(escaped($0.1))\"" }.joined(separator: ",") + "}"
  }

  private static func escaped(_ value: String) -> String {
    guard value.utf8.contains(where: { $0 == 92 || $0 == 34 || $0 == 10 }) else { return value }
    return value.unicodeScalars.reduce(into: "") { result, scalar in
      switch scalar {
      case "\\": result += "\\\\"
      case "\"": result += "\\\""
      case "\n": result += "\\n"
      default: result.unicodeScalars.append(scalar)
      }
    }
  }

  package mutating func one(_ name: String, _ kind: Kind, _ help: String, _ labels: [(String, String)], _ value: String)
  {
    family(name, kind, help)
    sample(name, labels, value)
  }

  /// A family with a sample for each of `items`.
  package mutating func each<Item>(
    _ name: String, _ kind: Kind, _ help: String, _ items: [Item], _ labels: (Item) -> [(String, String)],
    _ value: (Item) -> some CustomStringConvertible
  ) {
    if items.isEmpty { return }
    family(name, kind, help)
    for item in items { sample(name, labels(item), value(item).description) }
  }
}

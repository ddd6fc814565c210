// The text of one ACL, taken apart: a sample, a method of matching and values.

import Primitives

/// A fetch such as `req.hdr(host),lower`. The name is without `req.`.
struct Sample {
  var name: String
  var argument = ""
  var converters: String

  init(_ text: String) {
    let start = String(text.prefix { $0 != "(" && $0 != "," })
    name = start.after("req.") ?? start.after("req_") ?? start
    var rest = text.dropFirst(start.count)
    if rest.first == "(" {
      argument = String(rest.dropFirst().prefix { $0 != ")" })
      rest = rest.dropFirst(argument.count + 2)
    }
    converters = String(rest)
  }

  /// Without the converters.
  var fetch: String { argument.isEmpty ? name : "\(name)(\(argument))" }
  var isHost: Bool { name.isOne(of: "hdr fhdr") && argument.lowercased() == "host" }
  var dropsPort: Bool { converters.replacing(",lower", with: "").isOne(of: ",field(1,:) ,word(1,:) ,host_only") }

  var constant: String? {
    switch name {
    case "str", "int": argument
    case "bool": ["true": "1", "1": "1", "false": "0", "0": "0"][argument]
    default: nil
    }
  }
}

struct Comparison {
  /// A longer list counts as a condition that Afloat cannot test.
  static let maximumValues = 10_000

  var sample: Sample
  var method = "str"
  var ignoresCase = false
  var values: [String] = []
  /// Of `src`: the paths of address lists that hold further values.
  private(set) var addressLists: [String] = []
  /// Set if the values are not all known.
  private(set) var fault: String?

  init(_ words: [String], list: (String) -> [String]?, addressList: (String) -> String? = { _ in nil }) {
    sample = Sample(words.first ?? "")
    for ending in "beg end sub dir dom reg".fields {
      if let name = sample.name.before("_" + ending) { (sample.name, method) = (name, ending) }
    }
    var rest = words.dropFirst()
    while rest.first?.hasPrefix("-") == true, let flag = rest.popFirst(), flag != "--" {
      switch flag {
      case "-i": ignoresCase = true
      case "-n": break
      case "-m": method = rest.popFirst() ?? ""
      case "-f":
        let path = rest.popFirst() ?? ""
        if sample.name == "src", sample.converters.isEmpty, method.isOne(of: "str ip"), let named = addressList(path) {
          addressLists.append(named)
        } else if let entries = list(path) {
          values += entries
        } else {
          fault = "the unreadable list \(path)"
        }
      default: fault = "the flag \(flag)"
      }
    }
    values += rest
    if values.count > Self.maximumValues { fault = "a list of more than \(Self.maximumValues) entries" }
    if sample.converters.contains(",lower") { ignoresCase = true }
    let ofHost = sample.argument.lowercased() == "host" ? [",field(1,:)", ",word(1,:)", ",host_only"] : []
    if !(ofHost + [",lower"]).reduce(sample.converters, { $0.replacing($1, with: "") }).isEmpty { fault = words.first }
  }

  /// Patterns for the values. `start` and `end` stand for the two ends of the compared text.
  func patterns(start: String = "^", end: String = "$") -> [Criterion.Value]? {
    if method == "found" { return [.pattern(start)] }
    guard method.isOne(of: "str beg end sub dir dom reg") else { return nil }
    return values.map { value in
      let text = value.escapedForPattern
      let marks = method == "dir" ? "/?" : "/?.:"
      let word = String(value.trimmingEnds(while: marks.contains))
      let pattern =
        switch method {
        case "str": start + text + end
        case "beg": start + text
        case "end": text + end
        case "sub": text.isEmpty ? "^" : text
        case "reg": Self.replacingAnchors(value, start: start, end: end)
        default: "(?:\(start)|[\(marks)])\(word.escapedForPattern)(?:[\(marks)]|\(end))"
        }
      return .pattern((ignoresCase ? "(?i)" : "") + pattern)
    }
  }

  private static func replacingAnchors(_ pattern: String, start: String, end: String) -> String {
    var (isEscaped, isInClass) = (false, false)
    return pattern.map { character -> String in
      defer { isEscaped = !isEscaped && character == "\\" }
      if !isEscaped, character == "[" || character == "]" { isInClass = character == "[" }
      if isEscaped || isInClass { return String(character) }
      return character == "^" ? start : character == "$" ? end : String(character)
    }.joined()
  }

  /// Compares a text that is known during the import; nil for methods that need a pattern.
  func holds(forText text: String) -> Bool? {
    let (text, values) = ignoresCase ? (text.lowercased(), values.map { $0.lowercased() }) : (text, values)
    switch method {
    case "found": return true
    case "bool": return Int(text).map { $0 != 0 }
    case "int": return Int(text).flatMap(holds)
    // Without a method, the type of a number decides how HAProxy compares it.
    case "str":
      return values.isEmpty || Int(text) != nil && values.contains { Int($0) == nil } ? nil : values.contains(text)
    case "beg": return values.contains(where: text.hasPrefix)
    case "end": return values.contains(where: text.hasSuffix)
    case "sub": return values.contains { text.contains($0) }
    default: return nil
    }
  }

  /// Compares as integers; nil if the values are none.
  func holds(for number: Int) -> Bool? {
    let operators: [String: (Int, Int) -> Bool] = ["eq": (==), "gt": (>), "ge": (>=), "lt": (<), "le": (<=)]
    var compare: (Int, Int) -> Bool = (==)
    var results: [Bool] = []
    for value in values {
      let ends = value.parts(":")
      if let next = operators[value] {
        compare = next
      } else if let other = Int(value) {
        results.append(compare(number, other))
      } else if ends.count == 2 {
        results.append(number >= Int(ends[0]) ?? .min && number <= Int(ends[1]) ?? .max)
      } else {
        return nil
      }
    }
    return results.isEmpty ? nil : results.contains(true)
  }
}

// The rules of PostgreSQL's pg_hba.conf, as far as Afloat has to understand them. PostgreSQL itself judges the file.

package import Primitives

package struct AccessRule: Equatable, Sendable {
  /// Without the comment. Quotes stay, because a quoted word is no keyword.
  package let words: [String]

  /// Nil for an empty line or a comment.
  package init?(_ line: some StringProtocol) {
    var isQuoted: Bool = false
    var words: [String] = [""]
    for character in line {
      if character == "\"" { isQuoted.toggle() }
      if character == "#", !isQuoted { break }
      if isQuoted || !character.isWhitespace {
        words[words.count - 1].append(character)
      } else if let last = words.last, !last.isEmpty, last.last != "," {
        words.append("")
      }
    }
    self.words = words.filter { !$0.isEmpty }
    if self.words.isEmpty { return nil }
  }

  /// A backslash at the end of a line continues the rule.
  package static func all(in lines: [String]) -> [AccessRule] {
    var (rules, pending): ([AccessRule], String) = ([], "")
    for line in lines + [""] {
      pending += line.last == "\r" ? String(line.dropLast()) : line
      if pending.last == "\\" {
        pending.removeLast()
        continue
      }
      if let rule = AccessRule(pending) { rules.append(rule) }
      pending = ""
    }
    return rules
  }

  package var text: String { words.joined(separator: " ") }
  package var type: String { words[0] }
  package var databases: [String] { list(at: 1) }
  package var users: [String] { list(at: 2) }
  /// It stands for the rules of other files.
  package var isInclude: Bool { type.hasPrefix("include") }

  /// Nil for a host name, or for a keyword such as `all`.
  package var network: AddressPrefix? {
    guard words.count > 3 else { return nil }
    guard hasMask, let address = IPAddress(words[3]), let mask = IPAddress(words[4]) else {
      return AddressPrefix(words[3])
    }
    let bits: Int =
      address.family == .v4
      ? UInt32(truncatingIfNeeded: mask.low).nonzeroBitCount : mask.low.nonzeroBitCount + mask.high.nonzeroBitCount
    return AddressPrefix(address: address, length: bits)
  }

  /// The method of a rule for TCP connections, and then its options.
  package var authentication: [String] { Array(words.dropFirst(hasMask ? 5 : 4)) }

  /// Whether it may match a connection from another machine.
  package var isRemote: Bool {
    type.hasPrefix("host") && words.count > 4 && words[3] != "localhost" && network?.address.isLoopback != true
  }

  package var admits: Bool { authentication.first != "reject" }

  private var hasMask: Bool { words.count > 5 && IPAddress(words[3]) != nil }

  private func list(at index: Int) -> [String] {
    words.count > index ? words[index].split(separator: ",").map(String.init) : []
  }
}

// One node's observation that is worth an alert. Alerts come from states, not from events, so a new sender can catch up.

package import Primitives

/// The words of `on:`, the most urgent first.
package enum AlertKind: String, CaseIterable, Sendable {
  case critical
  case noQuorum = "no_quorum"
  case memberGone = "member_gone"
  case leaderChanged = "leader_changed"
  case siteDown = "site_down"
  case siteChanged = "site_changed"
  case vipMoved = "vip_moved"
  case serverDown = "server_down"
  case certificate, configuration, degraded

  static func isCritical(_ word: String) -> Bool { word == critical.rawValue || word == noQuorum.rawValue }
}

package struct Fact: Codable, Equatable, Sendable {
  /// A node reports only the most urgent facts up to this number.
  package static let maximumCount = 1_024
  /// Longer texts and subjects are cut.
  package static let maximumTextByteCount = 400
  /// More problems of one group become one fact.
  package static let maximumSingleCount = 10
  /// The state of a subject without a problem. Nodes do not report it.
  package static let good = ""
  private static let unknownState = "?"

  /// Text, so that the kinds of later versions pass through.
  package var kind: String
  package var subject: String
  /// A word for the problem, or the name of the holder. Only a change of the state causes an alert.
  package var state: String
  package var text: String
  /// The words for the end of the problem. Nil for a move, which has no end.
  package var recovery: String?
  /// The state counts once it has lasted this long.
  package var patience = AlertTiming.settle
  /// An operator has asked for this move, so it is no flap. Often only one node knows that.
  package var isPlanned: Bool?

  package init(_ kind: AlertKind, _ subject: String, state: String = "bad", text: String, recovery: String?) {
    self.kind = kind.rawValue
    self.subject = Self.line(subject)
    self.state = state
    self.text = Self.line(text)
    self.recovery = recovery.map(Self.line)
  }

  /// `cause` may be empty: often only the holder knows it.
  package static func held(
    _ kind: AlertKind, _ subject: String, by holder: String, cause: String, isPlanned: Bool = false
  ) -> Fact {
    var fact = Fact(kind, subject, state: holder, text: cause, recovery: nil)
    fact.patience = .zero
    if isPlanned { fact.isPlanned = true }
    return fact
  }

  /// The node cannot judge this subject now. An empty subject, or one that ends in `/`, stands for all below it.
  package static func unknown(_ kind: AlertKind, _ subject: String = "") -> Fact {
    Fact(kind, subject, state: unknownState, text: "", recovery: nil)
  }

  /// Replaces many problems below `group/` by one, whose state changes with each power of ten. `noun`: `servers of pool app`.
  package static func folding(_ facts: [Fact], _ kind: AlertKind, group: String, noun: String, are: String) -> [Fact] {
    let bad = facts.filter { !$0.isUnknown }
    let rest = unknown(kind, group + "/")
    guard bad.count > maximumSingleCount else {
      return facts.count - bad.count > maximumSingleCount ? bad + [rest, unknown(kind, group)] : facts
    }
    let names = bad.prefix(5).map { $0.subject.dropFirst(group.count + 1) }.joined(separator: ", ")
    var whole = Fact(
      kind, group, state: "\(String(bad.count).count) digits",
      text: "\(bad.count) \(noun) are \(are): \(names) and \(bad.count - 5) more",
      recovery: "the mass failure of \(noun) is over")
    whole.patience = bad.map(\.patience).min() ?? whole.patience
    return [whole, rest]
  }

  /// One bounded line without control characters. Causes quote servers and programs, and end up in mail headers.
  package static func line(_ text: String) -> String {
    var line = ""
    for scalar in text.unicodeScalars {
      guard line.utf8.count + UTF8.width(scalar) <= maximumTextByteCount else { break }
      line.unicodeScalars.append(scalar.value < 32 || (127...159).contains(scalar.value) ? " " : scalar)
    }
    return line
  }

  package var key: String { "\(kind)/\(subject)" }
  package var isUnknown: Bool { state == Self.unknownState }
  package var isProblem: Bool { !isMove && state != Self.good }
  var isMove: Bool { recovery == nil }
  var urgency: Int { AlertKind.allCases.firstIndex { $0.rawValue == kind } ?? AlertKind.allCases.count }
}

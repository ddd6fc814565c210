// One message to one receiver: its events, the most urgent first, and their words.

internal import Primitives

/// The members that a node hears, itself included.
struct Reach: Equatable, Sendable {
  var count: Int
  var of: Int
  var isMajority: Bool { 2 * count > of }
}

package struct AlertEvent: Equatable, Sendable {
  package enum Status: String, Sendable { case firing, moved, resolved, test }

  /// A message that is sent again has the same ids.
  package var id: String
  package var kind: String
  package var subject: String
  package var status: Status
  package var text: String
  package var unixNanoseconds: Int64
  /// The problems or moves of this subject since the last message.
  package var count = 0
  package var isFlapping = false
  /// Both are nil except for moves.
  package var from: String?
  package var to: String?
  fileprivate var urgency = 0
}

extension AlertEvent {
  init(_ record: AlertRecord, known: Receipt, isFlapping: Bool) {
    let fact = record.fact
    self.init(
      id: String(StableHash.hash("\(fact.key) \(record.stamp)"), radix: 16), kind: fact.kind, subject: fact.subject,
      status: .firing, text: fact.text, unixNanoseconds: record.date,
      count: max(fact.state == Fact.good ? 0 : 1, record.onsets &- known.onsets), isFlapping: isFlapping,
      urgency: fact.urgency)
    if fact.isMove {
      (status, from, to) = (.moved, known.state, fact.state)
      let noun =
        [AlertKind.leaderChanged.rawValue: "service", AlertKind.siteChanged.rawValue: "name"][fact.kind] ?? "VIP"
      let way = known.state == fact.state ? "away and back" : "from \(known.state)"
      text = "\(noun) \(subject) moved \(way) to \(fact.state)" + (fact.text.isEmpty ? "" : ": \(fact.text)")
    } else if !fact.isProblem, let recovery = fact.recovery {
      status = .resolved
      text = recovery + (count > 0 ? "; the problem was: \(fact.text)" : "")
      urgency += AlertKind.allCases.count + 1
    }
    if count > 1 { text += " (\(count) times since the last message)" }
    if isFlapping { text += " (flapping: further changes are summarised)" }
  }

  package var isCritical: Bool { kind == AlertKind.critical.rawValue || kind == AlertKind.noQuorum.rawValue }

  var line: String {
    "\(status != .firing ? status.rawValue.uppercased() : isCritical ? "CRITICAL" : "PROBLEM"): \(text)"
  }
}

package struct Notice: Equatable, Sendable {
  /// The text for people only counts further events.
  package static let maximumLineCount = 20

  package let events: [AlertEvent]
  private let reach: Reach

  init(_ events: [AlertEvent], reach: Reach) {
    precondition(!events.isEmpty, "a notice has an event")
    self.events = events.sorted { ($0.urgency, $0.subject) < ($1.urgency, $1.subject) }
    self.reach = reach
  }

  package static func test(by author: String?, unixNanoseconds: Int64) -> Notice {
    let event = AlertEvent(
      id: String(unixNanoseconds, radix: 16), kind: "test", subject: "test", status: .test,
      text: Fact.line("alerts reach this receiver" + (author.map { " (asked by \($0))" } ?? "")),
      unixNanoseconds: unixNanoseconds)
    return Notice([event], reach: Reach(count: 1, of: 1))
  }

  package var id: String { String(StableHash.hash(events.map(\.id).joined(separator: " ")), radix: 16) }
  package var isFromMinority: Bool { !reach.isMajority }

  package var summary: String {
    let first = events[0].line
    return (first.count > 120 ? first.prefix(117) + "..." : first)
      + (events.count > 1 ? " (and \(events.count - 1) more)" : "")
  }

  /// `time` words the moment of an event.
  package func lines(sender: String, time: (Int64) -> String) -> [String] {
    var lines = events.prefix(Self.maximumLineCount).map { "\($0.line) [\(time($0.unixNanoseconds))]" }
    let rest = Dictionary(grouping: events.dropFirst(Self.maximumLineCount)) { "\($0.kind), \($0.status.rawValue)" }
    lines += rest.sorted { $0.key < $1.key }.map { "and \($1.count) more: \($0)" }
    if isFromMinority {
      lines.append(
        "\(sender) can reach only \(reach.count) of \(reach.of) members. "
          + "If it is partitioned, the other members send their own alerts too."
      )
    }
    return lines
  }
}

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
  /// The problem has ended before the receiver learned of it.
  package var wasMissed: Bool = false
  /// Both are nil except for moves.
  package var from: String?
  package var to: String?
  fileprivate var urgency = 0
  fileprivate var summedIDs: [String]?
}

extension AlertEvent {
  init(_ record: AlertRecord, known: Receipt, isFlapping: Bool) {
    let fact = record.fact
    self.init(
      id: record.eventID, kind: fact.kind, subject: fact.subject,
      status: .firing, text: fact.text, unixNanoseconds: record.date,
      count: max(fact.state == Fact.good ? 0 : 1, record.onsets &- known.onsets), isFlapping: isFlapping,
      urgency: fact.urgency)
    if fact.isMove {
      (status, from, to) = (.moved, known.state, fact.state)
      let way = known.state == fact.state ? "away and back" : "from \(known.state)"
      text = "\(noun) \(subject) moved \(way) to \(fact.state)" + (fact.text.isEmpty ? "" : ": \(fact.text)")
    } else if !fact.isProblem, let recovery = fact.recovery {
      (status, wasMissed) = (.resolved, known.state == Fact.good)
      text = recovery + (count > 0 ? "; the problem was: \(fact.text)" : "")
      urgency += AlertKind.allCases.count + 1
    }
    if count > 1 { text += " (\(count) times since the last message)" }
    if isFlapping { text += " (flapping: further changes are summarised)" }
  }

  /// One event for many moves of one kind. It quotes the first move, whose cause the others usually share.
  fileprivate init(summing moves: [AlertEvent]) {
    self = moves[0]
    summedIDs = moves.map(\.id)
    let targets: String = Set(moves.compactMap(\.to)).sorted().joined(separator: ", ")
    text = Fact.line("\(moves.count) \(noun)s moved to \(targets); for example, \(text)")
  }

  /// The events that a receiver has once it accepts this one.
  package var coveredIDs: [String] { summedIDs ?? [id] }

  private var noun: String {
    [AlertKind.leaderChanged.rawValue: "service", AlertKind.siteChanged.rawValue: "name"][kind] ?? "VIP"
  }

  package var isCritical: Bool { AlertKind.isCritical(kind) }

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

  /// Problems, then recoveries, then moves: the order for a receiver that may not take all events.
  package var movesLast: [AlertEvent] { events.filter { $0.status != .moved } + events.filter { $0.status == .moved } }

  /// The first `count` events of `movesLast`.
  package func limited(to count: Int) -> Notice { Notice(Array(movesLast.prefix(count)), reach: reach) }

  /// With one event in place of more than `Fact.maximumSingleCount` moves of a kind.
  package var summingMoves: Notice {
    var kept: [AlertEvent] = events.filter { $0.status != .moved }
    for moves in Dictionary(grouping: events.filter { $0.status == .moved }, by: \.kind).values {
      kept += moves.count > Fact.maximumSingleCount ? [AlertEvent(summing: moves)] : moves
    }
    return Notice(kept, reach: reach)
  }

  package var summary: String {
    let shown = summingMoves.events
    let first = shown[0].line
    return (first.count > 120 ? first.prefix(117) + "..." : first)
      + (shown.count > 1 ? " (and \(shown.count - 1) more)" : "")
  }

  /// Lists `limit` events, and counts the others. `time` words the moment of an event.
  package func lines(sender: String, limit: Int = Notice.maximumLineCount, time: (Int64) -> String) -> [String] {
    let shown = summingMoves
    var lines = shown.limited(to: limit).events.map { "\($0.line) [\(time($0.unixNanoseconds))]" }
    let rest = Dictionary(grouping: shown.movesLast.dropFirst(limit)) { "\($0.kind), \($0.status.rawValue)" }
    lines += rest.sorted { $0.key < $1.key }.map { "and \($1.flatMap(\.coveredIDs).count) more: \($0)" }
    if isFromMinority {
      lines.append(
        "\(sender) can reach only \(reach.count) of \(reach.of) members. "
          + "If it is partitioned, the other members send their own alerts too."
      )
    }
    return lines
  }
}

// Explanations as pure functions of the API's answers. This file has the result and the sentences that all kinds share.

package import APIModel
internal import Control

/// `--json` prints this. Fields may be added; the sentences are for people, and may change.
package struct Explanation: Encodable, Equatable, Sendable {
  package var kind: String
  package var name: String
  package var seenFrom: String
  package var state: String
  package var summary: String
  package var why: [String] = []
  package var changes: [String] = []
  package var events: [APIEvent]
  /// Those of the status that concern it.
  package var conditions: [Condition]
  /// Of a VIP.
  package var checks: [APIMemberChecks]?
  package var placement: APIPlacement?

  enum CodingKeys: String, CodingKey {
    case kind, name, state, summary, why, changes, events, conditions, checks, placement
    case seenFrom = "seen_from"
  }

  func text(_ views: Views) -> String {
    let history = events.map { "\(Words.ago($0.time, now: views.now)): \($0.kind): \($0.cause)" }
    var text = views.style.paint(Words.printable(summary), .strong) + " (seen from \(Words.printable(seenFrom)))\n"
    if let checks { text += "\n" + Table(checks).text(views.style) }
    for (title, lines) in [("Why", why), ("What would change it", changes), ("Recent events on this node", history)]
    where !lines.isEmpty {
      text += "\n\(views.style.paint(title, .quiet))\n" + lines.map { "  - \(Words.printable($0))\n" }.joined()
    }
    return text
  }
}

/// Its functions throw `APIError` for an unknown name.
package struct Explainer {
  private static let eventCount = 5
  /// Longer lists of names end with a count.
  private static let nameCount = 8

  let status: APIStatus
  let rules: APIRules
  private let events: [APIEvent]
  let now: APITime

  package init(_ status: APIStatus, rules: APIRules, events: [APIEvent], now: APITime) {
    self.status = status
    self.rules = rules
    self.events = events
    self.now = now
  }

  func begin(_ kind: String, _ name: String, state: String, _ summary: String) -> Explanation {
    // A VIP, a service and a pool often share their name.
    let others = ["vip", "service", "pool", "route", "alert"].filter { $0 != kind }
    let own = events.filter { event in event.subject == name && !others.contains { event.kind.hasPrefix($0) } }
    return Explanation(
      kind: kind, name: name, seenFrom: status.node, state: state, summary: summary,
      events: own.suffix(Self.eventCount),
      conditions: status.conditions.filter {
        kind == "node" ? $0.concerns(node: name) : $0.subject.rawValue == "\(kind)/\(name)"
      }
    )
  }

  func unknown(_ noun: String, _ name: String, among names: [String]) -> APIError {
    APIError(error: Words.printable("there is no \(noun) \(name) (known \(noun)s: \(list(names)))"))
  }

  func list(_ names: [String]) -> String {
    let more = names.count > Self.nameCount ? " and \(names.count - Self.nameCount) more" : ""
    return names.isEmpty ? "none" : names.prefix(Self.nameCount).joined(separator: ", ") + more
  }

  func member(_ name: String) -> APIMember? { status.members.first { $0.name == name } }
  func drain(of name: String?) -> APIDrain? { status.drains.first { $0.node == name } }

  func isHeard(_ member: APIMember) -> Bool {
    member.state != .dead && (member.isSelf || member.state != .starting || member.lastHeardMilliseconds != nil)
  }

  func words(_ drain: APIDrain) -> String {
    "\(drain.by) drained \(drain.node) \(Words.ago(drain.since, now: now))"
      + (drain.reason.isEmpty ? "" : " (\(drain.reason))")
  }

  func span(_ milliseconds: Int64) -> String {
    milliseconds % 1_000 == 0 ? "\(milliseconds / 1_000) s" : "\(milliseconds) ms"
  }

  // MARK: Majorities and preferences

  private var voters: [APIMember] { status.members.filter { $0.role != "observer" } }

  func hasMajority(without name: String?) -> Bool { 2 * voters.count { isHeard($0) && $0.name != name } > voters.count }

  var majority: [String] {
    [
      "a majority is required: \(voters.count / 2 + 1) of \(voters.count) voters; "
        + "reachable from here: \(list(voters.filter(isHeard).map(\.name)))"
    ]
      + status.conditions.filter { $0.subject == .voters }.map(\.text)
  }

  var majorityRemedy: String {
    "more voters must be reachable (missing: \(list(voters.filter { !isHeard($0) }.map(\.name)))); "
      + "if they are lost for good, see afloat recover --help"
  }

  /// `able`: the nodes that could take over now.
  func addPreference(_ rule: APIRules.Placement?, holder: String?, able: [String], to result: inout Explanation) {
    guard let rule else { return }
    result.why.append("the order of preference is \(list(rule.order))" + (rule.spread ? " (prefer: spread)" : ""))
    guard let holder, let best = rule.order.first, best != holder else { return }
    let better = rule.order.prefix { $0 != holder }.first(where: able.contains)
    guard let wait = rule.failbackMilliseconds else {
      if let better { return result.why.append("\(better) ranks higher, but failback is set to never") }
      return result.changes.append("it stays on \(holder) when \(best) is ready again, since failback is set to never")
    }
    if let better {
      result.why.append(
        "\(better) ranks higher, but failback \(wait > 0 ? "waits until it has been ready for \(span(wait)), and " : "")"
          + "does not undo a manual `afloat move`"
      )
    } else {
      result.changes.append(
        "it returns to \(best) " + (wait > 0 ? "\(span(wait)) after" : "as soon as") + " that node is ready")
    }
  }
}

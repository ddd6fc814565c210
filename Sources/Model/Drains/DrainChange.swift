// A request for a drain, and its effect on the drain that the node has already.
//
//   request     beside an operator's   a reboot's         a leave's    a run's
//   operator    changes it             takes, by reason   takes        takes
//   reboot      leaves it              changes it         waits        waits
//   leave       only hurries it        takes              changes it   takes
//   run         leaves it              leaves it          leaves it    leaves it
//
// Only a forced request gives a drain an automatic end that it lacked, because the earlier owner may have broken the node.

package import Intents
package import Primitives

package struct DrainChange: Sendable {
  /// The node at which it was asked for.
  package var origin: NodeName
  package var isFromServer: Bool
  /// A user's name, or the author of a rolling run.
  package var user: String?
  /// A rolling run of `origin` asks.
  package var isFromRun: Bool = false
  package var reason: String?
  /// From now on; zero: none.
  package var deadline: TimeSpan?
  package var onDeadline: DrainIntent.OnDeadline?
  package var untilReboot: Bool?
  package var untilHealthy: Bool = false
  package var isLeaving: Bool = false
  package var isForced: Bool = false
  /// `balancer.drain_timeout`.
  package var usualDeadline: TimeSpan

  package init(by user: String?, at origin: NodeName, isFromServer: Bool, usualDeadline: TimeSpan) {
    (self.user, self.origin, self.isFromServer, self.usualDeadline) = (user, origin, isFromServer, usualDeadline)
  }

  package var owner: DrainOwner {
    isFromRun ? .rolling(member: origin) : isLeaving ? .leave : endsAfterReboot ? .reboot : .operator
  }

  private var endsAfterReboot: Bool { untilReboot == true || untilHealthy }
  private var author: String { user.flatMap { $0.isEmpty ? nil : "\($0)@\(origin)" } ?? origin.text }

  /// The first drain of a node. `unmet` has the words of the requirements that it fails now, and is nil if they are unknown.
  package func newDrain(unmet: [String]? = nil, unixNow: Int64) -> DrainIntent {
    var drain: DrainIntent = DrainIntent(
      reason: "", sinceUnixNanoseconds: unixNow, deadlineUnixNanoseconds: unixNow + usualDeadline.nanoseconds,
      by: author)
    drain.noteUnmet(unmet)
    setPurpose(of: &drain, mayEnd: true)
    setDeadline(of: &drain, elapsed: .zero)
    return drain
  }

  /// A reboot would cut the other owner's work short, and would then return the node to service.
  package func mustWait(for existing: DrainIntent) -> Bool {
    owner == .reboot && !isForced && existing.owner != .reboot && existing.owner != .operator
  }

  /// A server must not put its words or terms under the name of somebody elsewhere.
  package func isForeign(_ existing: DrainIntent) -> Bool { isFromServer && !existing.by.hasSuffix("@\(origin)") }

  /// A repeated request keeps the drain's start, and the terms that it does not name. `elapsed` is the drain's age.
  package func applied(to existing: DrainIntent, elapsed: TimeSpan) -> DrainIntent {
    var drain: DrainIntent = existing
    if takes(existing) {
      drain.by = author
      if existing.owner.runMember != nil { drain.onDeadline = .fail }
      setPurpose(of: &drain, mayEnd: existing.endsByItself || owner == .reboot)
    } else if isFromRun || isForeign(existing) || owner == .reboot && existing.owner != .reboot {
      return existing
    } else if owner == existing.owner {
      setPurpose(of: &drain, mayEnd: existing.endsByItself)
    }
    setDeadline(of: &drain, elapsed: elapsed)
    return drain
  }

  private func takes(_ existing: DrainIntent) -> Bool {
    switch (owner, existing.owner) {
    case (.rolling, _), (_, .operator), (.reboot, .reboot), (.leave, .leave): false
    case (.reboot, _): isForced
    case (.leave, _): true
    case (.operator, .reboot): untilReboot == false || reason ?? existing.reason != existing.reason
    // A new deadline alone only hurries the drain.
    case (.operator, _): deadline == nil && onDeadline != .force || reason?.isEmpty == false
    }
  }

  private func setPurpose(of drain: inout DrainIntent, mayEnd: Bool) {
    (drain.owner, drain.reason) = (owner, reason ?? drain.reason)
    (drain.untilReboot, drain.untilHealthy) = (mayEnd && endsAfterReboot, mayEnd && untilHealthy)
    // Release 0.3.0 drops the owner, and would take a user with the name of a run for that run.
    if ProtocolLevel.floor < .numbered, DrainOwner(inferredFrom: drain, isLeaving: isLeaving) != owner {
      drain.reason = "an operator's drain"
    }
  }

  /// The times are on the clock of the drain's start, which may be another node's.
  private func setDeadline(of drain: inout DrainIntent, elapsed: TimeSpan) {
    let now: Int64 = drain.sinceUnixNanoseconds &+ elapsed.nanoseconds
    drain.onDeadline = onDeadline ?? drain.onDeadline
    if let deadline {
      drain.deadlineUnixNanoseconds = deadline == .zero ? nil : now &+ deadline.nanoseconds
    } else if let span = drain.span, span <= elapsed {
      // The clients of a forced drain have had their time, so only the resets get their grace period anew.
      drain.deadlineUnixNanoseconds = drain.onDeadline == .force ? now : now &+ usualDeadline.nanoseconds
    }
  }
}

// The rules for the end of a drain. A drain ends by itself only if its owner's work has succeeded or never began.
//
//   owner      ends                                        at a new installation
//   operator   by `undrain`                                stays
//   reboot     after the reboot, or by `HealthWait`        counts as the reboot
//   leave      with the membership; if forced, as reboot   ends
//   rolling    by its run, see `RollingRun`                ends

package import Intents
package import Primitives

extension DrainOwner {
  /// The evidence that nothing works on a drained node any more.
  package enum Neglect: Equatable, Sendable {
    case missedDeadline, overdue, notLeft, runEnded, runUnreachable, runRemoved
  }

  /// The state of a drain's rolling run, by the reports of the run's member.
  package enum Run: Equatable, Sendable {
    /// Also if the observer is cut off from the majority.
    case mayBeWorking
    case notWorking, unreachable, removed
  }

  /// One member's observations of a drain.
  package struct Evidence: Sendable {
    var node: NodeName
    /// Since the deadline, or since the request if there is none. Negative before the deadline.
    var pastDeadline: TimeSpan
    var hasMissedDeadline: Bool
    /// Since the node was first seen empty.
    var emptyFor: TimeSpan?
    var run: Run
    /// For how long `run` has been the same.
    var runFor: TimeSpan
  }

  /// A drained node may take this long for its updates and a slow boot.
  package static let longestReboot: TimeSpan = .seconds(1_800)
  /// Connections that are reset or moved at the deadline have this long to disappear.
  package static let timeToEmpty: TimeSpan = .seconds(10)
  /// A running `leave` or removal takes the empty node out of the cluster within this time.
  private static let timeToLeave: TimeSpan = .seconds(30)
  /// A drain and the report of its run travel separately.
  private static let timeToReport: TimeSpan = .seconds(3)
  /// A run continues after a restart of its agent.
  private static let timeToRestart: TimeSpan = .seconds(60)

  /// Nil while the owner may still be at work. The node stays drained either way, because the work may have broken it.
  func neglect(_ seen: Evidence) -> Neglect? {
    switch self {
    case .operator: return nil
    case .reboot, .leave:
      if seen.hasMissedDeadline { return .missedDeadline }
      if self == .leave, let emptyFor = seen.emptyFor, emptyFor >= Self.timeToLeave { return .notLeft }
      return seen.pastDeadline >= Self.longestReboot ? .overdue : nil
    case .rolling(let member):
      switch seen.run {
      case .mayBeWorking: return nil
      case .notWorking: return seen.runFor >= Self.timeToReport ? .runEnded : nil
      case .removed: return seen.runFor >= Self.timeToReport ? .runRemoved : nil
      case .unreachable:
        // A run reboots its own member too.
        return seen.runFor >= (member == seen.node ? Self.longestReboot : Self.timeToRestart) ? .runUnreachable : nil
      }
    }
  }
}

extension DrainIntent {
  package var endsByItself: Bool { untilReboot || untilHealthy }

  /// The node has restarted, and a member ends the drain once the node is healthy.
  package var awaitsHealth: Bool { untilHealthy && !untilReboot }

  /// The drain after the node's restart; nil if that ends it.
  package var afterReboot: Self? {
    guard untilReboot else { return self }
    var next: Self = self
    (next.untilReboot, next.owner) = (false, .reboot)
    return untilHealthy ? next : nil
  }

  /// The drain of a new installation that replaces the node. No `leave` and no run has begun on that machine.
  package var afterReplacement: Self? {
    switch owner {
    case .operator, .reboot: afterReboot
    case .leave, .rolling: nil
    }
  }

  /// Several runs of one member can leave drains behind, so the author tells them apart.
  package func belongs(toRun author: String, of member: NodeName) -> Bool {
    owner == .rolling(member: member) && by == "\(author)@\(member)"
  }

  /// The cause in the event `draining`.
  package var causeOfStart: String {
    let end: String = !endsByItself ? "" : untilHealthy ? ", until it is healthy after a reboot" : ", until it reboots"
    return "asked by \(by.isEmpty ? "an operator" : by)\(end)\(reason.isEmpty ? "" : ": \(reason)")"
  }

  /// The cause in the event `undrained`, on a member that has not ended the drain itself.
  package var causeOfEnd: String {
    switch owner {
    case .operator: "asked by an operator"
    case .reboot: "its drain \(untilHealthy ? "--until-healthy" : "--until-reboot") has ended"
    case .leave: "its drain for leaving the cluster has ended"
    case .rolling(let member): "its drain by a rolling run of \(member) has ended"
    }
  }

  /// From the request to the deadline; nil without one.
  package var span: TimeSpan? {
    deadlineUnixNanoseconds.map {
      let (span, overflow) = $0.subtractingReportingOverflow(sinceUnixNanoseconds)
      return .nanoseconds(overflow ? .max : span)
    }
  }

  /// The drain fails if the node is not empty this long after the deadline. Force resets connections, and a run moves UDP flows.
  package var gracePeriod: TimeSpan { onDeadline == .force || owner.runMember != nil ? DrainOwner.timeToEmpty : .zero }
}

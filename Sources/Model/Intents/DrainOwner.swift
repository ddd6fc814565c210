// The owner of a drain, and the rules for its end. A drain ends by itself only if its work has succeeded or never began.
// The owner follows from the stored fields alone, so all members read a drain alike.
//
//   owner      ends                                        at a new installation
//   operator   by `undrain`                                stays
//   reboot     after the reboot, or once healthy again     counts as the reboot
//   leave      with the membership; if forced, as reboot   ends
//   rolling    by its run, see `RollingRun`                ends

package import Primitives

package enum DrainOwner: Equatable, Sendable {
  case `operator`
  case reboot
  /// `afloat leave`, or `afloat members remove`.
  case leave
  case rolling(member: NodeName)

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
  private static let runPrefix: String = "rolling-"

  package init(_ drain: DrainIntent) {
    let author: [Substring] = drain.by.split(separator: "@")
    if drain.isLeaving == true, !drain.awaitsHealth {
      self = .leave
    } else if drain.endsByItself {
      self = .reboot
    } else if drain.reason.isEmpty, author.count == 2, Self.isRun(author[0]), let member = NodeName(String(author[1])) {
      // A run gives no reason, so an operator takes its drain over by giving one.
      self = .rolling(member: member)
    } else {
      self = .operator
    }
  }

  /// `id` has eight hexadecimal digits.
  package static func author(ofRun id: String) -> String { runPrefix + id }

  static func isRun(_ author: some StringProtocol) -> Bool {
    author.hasPrefix(runPrefix) && Hexadecimal.bytes(author.dropFirst(runPrefix.count))?.count == 4
  }

  package var runMember: NodeName? { if case .rolling(let member) = self { member } else { nil } }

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
  package var owner: DrainOwner { DrainOwner(self) }

  package var endsByItself: Bool { untilReboot || untilHealthy == true }

  /// The node has restarted, and a member ends the drain once the node's checks pass.
  package var awaitsHealth: Bool { untilHealthy == true && !untilReboot }

  /// The drain after the node's restart; nil if that ends it.
  package var afterReboot: Self? {
    guard untilReboot else { return self }
    var next: Self = self
    (next.untilReboot, next.isLeaving) = (false, nil)
    return untilHealthy == true ? next : nil
  }

  /// The drain of a new installation that replaces the node. No `leave` and no run has begun on that machine.
  package var afterReplacement: Self? {
    switch owner {
    case .operator, .reboot: afterReboot
    case .leave, .rolling: nil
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

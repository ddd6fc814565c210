// Finds the drains on which nothing works any more. A drain hides its node's absence and fills `max_draining`, so the status names
// these. Every member watches by itself, and stores nothing: after a restart the times begin anew.

package import Intents
package import Primitives

package struct DrainWatch: Sendable {
  package struct Observation: Sendable {
    package var drain: DrainIntent
    /// The drain's age.
    package var elapsed: TimeSpan
    package var isServer: Bool
    /// The drained node's agent reports.
    package var isReachable: Bool = true
    package var isEmpty: Bool = false
    package var hasClients: Bool = false
    package var run: DrainOwner.Run = .mayBeWorking

    package init(_ drain: DrainIntent, elapsed: TimeSpan, isServer: Bool) {
      self.drain = drain
      self.elapsed = elapsed
      self.isServer = isServer
    }
  }

  package struct Finding: Equatable, Sendable {
    package var node: NodeName
    package var owner: DrainOwner
    package var neglect: DrainOwner.Neglect
    package var message: String
    package var remedy: String
  }

  private struct Memory {
    var drain: DrainIntent
    /// The drain's start, as it was known at the last observation before the deadline.
    var beganInTime: Instant?
    var hasMissedDeadline: Bool = false
    var emptyAt: Instant?
    var run: DrainOwner.Run
    var runSince: Instant
  }

  /// Members hear of a new drain within this time of each other.
  private static let ageTolerance: TimeSpan = .seconds(5)

  private var memories: [NodeName: Memory] = [:]
  /// Sorted by node.
  package private(set) var findings: [Finding] = []

  package init() {}

  /// Call about once a second, with all drains.
  package mutating func observe(_ all: [NodeName: Observation], now: Instant) {
    memories = memories.filter { all[$0.key]?.drain == $0.value.drain }
    findings = all.sorted { $0.key < $1.key }.compactMap { node, seen in
      let memory: Memory = remember(seen, of: node, now: now)
      let evidence: DrainOwner.Evidence = DrainOwner.Evidence(
        node: node, pastDeadline: Self.pastDeadline(seen), hasMissedDeadline: memory.hasMissedDeadline,
        emptyFor: memory.emptyAt.map { now - $0 }, run: seen.run, runFor: now - memory.runSince)
      let owner: DrainOwner = seen.drain.owner
      return owner.neglect(evidence).map {
        Finding(
          node: node, owner: owner, neglect: $0, message: Self.message($0, node, seen),
          remedy: Self.remedy($0, node, seen))
      }
    }
  }

  private static func pastDeadline(_ seen: Observation) -> TimeSpan {
    seen.elapsed - max(.zero, seen.drain.span ?? .zero)
  }

  private mutating func remember(_ seen: Observation, of node: NodeName, now: Instant) -> Memory {
    var memory: Memory = memories[node] ?? Memory(drain: seen.drain, run: seen.run, runSince: now)
    if memory.run != seen.run { (memory.run, memory.runSince) = (seen.run, now) }
    if seen.isEmpty, memory.emptyAt == nil { memory.emptyAt = now }
    // A member that learns of a drain late takes it for a new one, until a peer tells its age.
    let wasSeenInTime: Bool = memory.beganInTime.map { $0 - (now - seen.elapsed) < Self.ageTolerance } ?? false
    if seen.drain.span == nil || Self.pastDeadline(seen) < seen.drain.gracePeriod {
      memory.beganInTime = now - seen.elapsed
    } else if memory.emptyAt == nil, seen.isReachable, !seen.drain.awaitsHealth, wasSeenInTime || seen.hasClients {
      // The waiting command has failed now, even if the clients leave later. A rebooting node only lacks its reports.
      memory.hasMissedDeadline = true
    }
    memories[node] = memory
    return memory
  }

  private static func message(_ neglect: DrainOwner.Neglect, _ node: NodeName, _ seen: Observation) -> String {
    let owner: DrainOwner = seen.drain.owner
    let purpose: String = owner == .reboot ? "for a reboot" : "to leave the cluster"
    let run: String = "\(node) was drained by a rolling run of \(owner.runMember ?? node)"
    switch neglect {
    case .missedDeadline: return "\(node) was drained \(purpose), but was not empty at the deadline"
    case .notLeft: return "\(node) was drained \(purpose), but has not left"
    case .overdue:
      let state: String =
        owner == .leave
        ? "has not left" : seen.drain.untilReboot ? "has not finished that reboot" : "is still unhealthy"
      return
        "\(node) was drained \(purpose) more than \(DrainOwner.longestReboot.milliseconds / 60_000) minutes ago, and \(state)"
    case .runEnded: return "\(run), which no longer works on it"
    case .runUnreachable: return "\(run), whose agent is unreachable"
    case .runRemoved: return "\(run), which is no longer a member"
    }
  }

  private static func remedy(_ neglect: DrainOwner.Neglect, _ node: NodeName, _ seen: Observation) -> String {
    let first: String =
      switch seen.drain.owner {
      case .leave where !seen.isServer: "run `afloat members remove \(node)` again"
      case .leave: seen.isReachable ? "run `afloat leave --now` on it" : "if it is gone, run `afloat forget \(node)`"
      case .rolling(let member) where neglect == .runUnreachable: "start the agent of \(member) to continue the run"
      case .operator, .reboot, .rolling: "check that machine"
      }
    return "\(first); `afloat undrain \(node)` ends the drain, and `afloat drain \(node) --reason TEXT` keeps it"
  }
}

// Gives the life cycles of silent servers their other facts: the balancer's checks, and what the other members hear.

internal import AgentKit
internal import Control
internal import Intents
internal import Kernel
internal import Primitives
internal import Synchronization
internal import Zone

final class SilenceWatch: AgentPart, ClusterReading {
  enum Message: Codable {
    case silentServers(SilenceReport)
    /// The response.
    case serversHeard([Serial])
  }

  private let core: ZoneCore
  private let nextReport: Mutex<Instant> = Mutex(Instant(nanoseconds: 0))

  init(core: ZoneCore) { self.core = core }

  var cluster: Cluster { core.cluster }

  func step(_ step: inout ClusterStep) {
    // Servers fall silent, and report their drains, without a step.
    if core.zone.withDesk({ !$0.register.records.isEmpty }) { step.hasDeadline = true }
    observe(step.intents, now: step.now)
    guard nextReport.withLock({ $0 }) <= step.now else { return }
    nextReport.withLock { [now = step.now] in $0 = now + ZoneTiming.silenceReport }
    report(to: nil)
  }

  func receive(_ event: PeerEvent) {
    if case .connected = event.kind { return report(to: event.peer) }
    switch event.message(Message.self) {
    case .silentServers(let report):
      let heard: [Serial] = core.zone.withDesk { $0.take(report, now: Clock.monotonic) }
      if !heard.isEmpty { peers.send(Message.serversHeard(heard), to: event.peer) }
    case .serversHeard(let serials): core.zone.withDesk { $0.vouch(for: serials, now: Clock.monotonic) }
    case nil: break
    }
  }

  private func report(to peer: NodeName?) {
    for report in core.zone.withDesk({ $0.roster.reports(now: Clock.monotonic) }) {
      peers.send(Message.silentServers(report), to: peer)
    }
  }

  private func observe(_ intents: Intents, now: Instant) {
    let silent: [ServerRecord] = core.zone.withDesk { desk in
      desk.roster.silent.compactMap { desk.register.records[$0] }
    }
    guard !silent.isEmpty else { return }
    let entries: PoolEntries = PoolEntries(
      of: Set(silent.map(\.name)), in: plan.balancer?.pools ?? [], controls.view.balancer)
    let ordered = intents.servers(in: plan.balancer?.pools ?? [])
    core.zone.withDesk { desk in
      for record in silent {
        let isTakenOut: Bool = entries[record.name].contains { ordered[$0.name] ?? .ready != .ready }
        desk.observe(record.serial, entries.health(of: record.name), isTakenOut: isTakenOut, now: now)
      }
    }
  }
}

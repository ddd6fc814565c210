// Samples the clients' handshakes for the checks, and carries the members' reports about clients. A round blocks, so it has a queue.

internal import APIModel
internal import AgentKit
internal import Control
internal import Dispatch
internal import Grading
internal import Handshakes
internal import Kernel
internal import Primitives
internal import ServiceLifecycle
internal import Synchronization

final class ClientCollector: AgentPart, ClusterReading {
  enum Message: Codable {
    case clientReport(ClientReport)
  }

  private struct State {
    var reader: HandshakeReader = HandshakeReader()
    var host: HostView = HostView()
    var addresses: Set<IPAddress> = []
    var facts: [String: CheckFacts] = [:]
  }

  private static let interval: TimeSpan = .milliseconds(500)

  let cluster: Cluster
  private let checks: SharedChecks
  private let queue: DispatchQueue = DispatchQueue(label: "clients")
  private let state: Mutex<State> = Mutex(State())
  private let failure: Mutex<String?> = Mutex(nil)

  init(_ checks: SharedChecks) { (cluster, self.checks) = (checks.cluster, checks) }

  func run(_ agent: any RunningAgent) async throws {
    let timer: any DispatchSourceTimer = DispatchSource.makeTimerSource(queue: queue)
    timer.schedule(deadline: .now(), repeating: .milliseconds(Int(Self.interval.milliseconds)))
    timer.setEventHandler { [self] in state.withLock { playRound(&$0) } }
    timer.activate()
    defer { timer.cancel() }
    try await gracefulShutdown()
  }

  private func playRound(_ state: inout State) {
    let (sampled, result, strangerAt) = checks.withView { checks, view in
      let sampled: [(address: IPAddress, destination: IPAddress)] = checks.sampledAddresses(view)
      let addresses: Set<IPAddress> = Set(sampled.map(\.address))
      // A handshake may have ended on another member.
      let isSame: Bool = exchange(&state.addresses, with: addresses) == addresses
      let (handshakes, coverage): ([Handshake], Double) = isSame ? state.reader.read(now: view.now) : ([], 0)
      let result = checks.take(
        handshakes, observed: coverage * Double(Self.interval.nanoseconds) / 1e9, on: &state.host, view)
      return ((destinations: sampled.map(\.destination), isSame: isSame), result, checks.strangerAt)
    }
    for report in result.reports { peers.send(Message.clientReport(report), to: nil) }
    if exchange(&state.facts, with: result.facts) != result.facts { controls.setFacts(result.facts, from: .clients) }
    if !sampled.isSame { state.reader = HandshakeReader() }
    do {
      try state.reader.watch(sampled.destinations, strangerAt: strangerAt, now: Clock.monotonic)
      failure.withLock { $0 = nil }
    } catch {
      state.reader = HandshakeReader()
      failure.withLock { $0 = "this node cannot watch its clients' handshakes: \(error)" }
    }
  }

  func receive(_ event: PeerEvent) {
    if case .connected = event.kind {
      for report in checks.withState({ $0.introductions }) { peers.send(Message.clientReport(report), to: event.peer) }
    }
    guard case .clientReport(let report)? = event.message(Message.self) else { return }
    checks.withState { $0.hear(report, from: event.peer, now: Clock.monotonic) }
  }

  func contribute(to sources: inout APISources) { sources.warn(.agentWarning, .agent, failure.withLock { $0 }) }
}

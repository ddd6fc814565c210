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
    // The rounds share their wake-ups with the other parts' polls.
    let phase: Int = Int(Clock.monotonic.nanoseconds % Self.interval.nanoseconds)
    timer.schedule(deadline: .now() - .nanoseconds(phase), repeating: .milliseconds(Int(Self.interval.milliseconds)))
    timer.setEventHandler { [self] in state.withLock { playRound(&$0) } }
    timer.activate()
    defer { timer.cancel() }
    try await gracefulShutdown()
  }

  private func playRound(_ state: inout State) {
    let sampled: [(address: IPAddress, destination: IPAddress)] = checks.withView { $0.sampledAddresses($1) }
    let addresses: Set<IPAddress> = Set(sampled.map(\.address))
    // A handshake may have ended on another member.
    if exchange(&state.addresses, with: addresses) != addresses { state.reader = HandshakeReader() }
    let (handshakes, coverage): ([Handshake], Double) = state.reader.read(now: Clock.monotonic)
    let observed: Double = coverage * Double(Self.interval.nanoseconds) / 1e9
    let (result, strangerAt) = checks.withView { checks, view in
      (checks.take(handshakes, observed: observed, on: &state.host, view), checks.strangerAt)
    }
    // The step reports failing clients to the other members.
    if !handshakes.isEmpty { cluster.steps.post() }
    for report in result.reports { peers.send(Message.clientReport(report), to: nil) }
    if exchange(&state.facts, with: result.facts) != result.facts { controls.setFacts(result.facts, from: .clients) }
    do {
      try state.reader.watch(sampled.map(\.destination), strangerAt: strangerAt, now: Clock.monotonic)
      failure.withLock { $0 = nil }
    } catch {
      state.reader = HandshakeReader()
      failure.withLock { $0 = "this node cannot watch its clients' handshakes: \(error)" }
    }
  }

  func receive(_ event: PeerEvent) {
    if case .connected = event.kind {
      queue.async { [self, peer = event.peer] in
        for report in checks.withState({ $0.introductions }) { peers.send(Message.clientReport(report), to: peer) }
      }
    }
    guard case .clientReport(let report)? = event.message(Message.self) else { return }
    queue.async { [self, peer = event.peer] in checks.withState { $0.hear(report, from: peer, now: Clock.monotonic) } }
  }

  func contribute(to sources: inout APISources) { sources.warn(.agentWarning, .agent, failure.withLock { $0 }) }
}

// A core member's desk for servers, shared between the zone's thread and the rest of the agent. It carries the desk's effects out.
// Before the first invitation it has no thread, port or file.

internal import AgentKit
internal import Control
internal import Intents
internal import Kernel
internal import Primitives
internal import Synchronization
internal import Zone

/// The zone at one moment, as far as pools and drains depend on it.
struct ZoneState: Sendable {
  /// Differs between states that differ.
  let revision: UInt64
  let register: ZoneRegister
  let drains: [NodeName: DrainIntent]
  /// Servers that pools without checks do without.
  let out: Set<NodeName>
  /// Servers that all pools do without.
  let lost: Set<NodeName>

  init(_ desk: ZoneDesk, revision: UInt64) {
    self.revision = revision
    register = desk.register
    let servers = desk.register.servers.filter { $0.drain.value != nil && !desk.reserved.names.contains($0.name) }
    drains = servers.reduce(into: [:]) { $0[$1.name] = $1.drain.value }
    out = Set(desk.roster.verdicts.out.compactMap { desk.register.records[$0]?.name })
    lost = Set(desk.roster.verdicts.lost.compactMap { desk.register.records[$0]?.name })
  }
}

final class ZoneKeeper: Sendable {
  struct Ports: Sendable {
    var spread: @Sendable (RegisterPart) -> Void
    var record: @Sendable (_ kind: String, _ subject: String, _ cause: String) -> Void
    var registerChanged: @Sendable () -> Void
    var time: @Sendable () -> ClusterTime
    var clearOrders: @Sendable (NodeName) async -> Void
  }
  typealias Answer = @Sendable (Serial, ServerRequest, _ needsMajority: Bool) async -> CoreAnswer

  /// Work for the zone's thread.
  enum Call: Sendable {
    case send(LineID, CoreMessage)
    case inform(LineID)
    case dismiss(LineID, Dismissal)
    case reboot(LineID, AsyncStream<String?>.Continuation)
    case take(ZonePlan)
    case stop
  }

  private struct Shared {
    var desk: ZoneDesk
    var plan: ZonePlan
    var revision: UInt64 = 0
    var state: ZoneState?
    var summary = EventSummary<ZoneDesk.Event>()
    var twins: [NodeName: (address: IPAddress, until: Instant)] = [:]
    var calls: [Call] = []
    var answer: Answer?
    var hasThread = false
    var listenFault: String?
  }

  private static let twinMemory = TimeSpan.seconds(30)

  let wake: WakeUp
  /// The stored registry may lack a revocation, so no server may join yet.
  let isCatchingUp: Atomic<Bool>
  private let store: ZoneStore
  let ports: Ports
  private let shared: Mutex<Shared>

  init(_ plan: ZonePlan, store: ZoneStore, wake: consuming WakeUp, _ ports: Ports) {
    self.wake = wake
    isCatchingUp = Atomic(store.first.register.round > 0)
    self.store = store
    self.ports = ports
    let desk = ZoneDesk(
      node: plan.node, register: store.first.register, verdicts: store.first.verdicts, reserved: plan.reserved,
      now: Clock.monotonic)
    shared = Mutex(Shared(desk: desk, plan: plan))
  }

  func start(answer: @escaping Answer) {
    shared.withLock {
      $0.answer = answer
      startThreadIfNeeded(&$0)
    }
  }

  func stop() async {
    post(.stop)
    _ = await write(wait: .long)
  }

  func take(_ plan: ZonePlan) {
    shared.withLock {
      guard $0.plan != plan else { return }
      $0.plan = plan
      $0.desk.reserved = plan.reserved
      $0.revision += 1
      post(.take(plan), &$0)
    }
  }

  // MARK: Looking

  var plan: ZonePlan { shared.withLock { $0.plan } }
  var desk: ZoneDesk { shared.withLock { $0.desk } }
  var register: ZoneRegister { shared.withLock { $0.desk.register } }

  private var content: ZoneStore.Content {
    shared.withLock { .init(register: $0.desk.register, verdicts: $0.desk.roster.verdicts) }
  }

  var state: ZoneState {
    shared.withLock {
      if let state = $0.state, state.revision == $0.revision { return state }
      let state = ZoneState($0.desk, revision: $0.revision)
      $0.state = state
      return state
    }
  }

  var warnings: [String] {
    store.warnings
      + shared.withLock { shared in
        var lines = shared.twins.sorted { $0.key < $1.key }.prefix(5).map { Self.twinWords($0, $1.address) }
        for name in shared.desk.reserved.names.sorted() where shared.desk.register[name] != nil {
          lines.append("\(name) is a core member, and is still listed as a server (run afloat forget \(name))")
        }
        if let fault = shared.listenFault {
          lines.append("servers cannot reach this member: \(fault) (see cluster.zone_port)")
        }
        if shared.desk.roster.mostAreSilent {
          lines.append(
            "most servers became unreachable at once, so the problem may be on this member; pools without checks keep using them"
          )
        }
        return lines
      }
  }

  /// A warning if the keys of `next` would shut servers out.
  func lockOut(by next: ElectorConfiguration) -> String? {
    let ids = ZoneKeys(cluster: next.clusterName, clusterKeys: next.keys).ids
    let names = register.servers.filter { !$0.facts.value.keyIDs.contains(where: ids.contains) }.map(\.name.text)
      .sorted()
    return names.isEmpty
      ? nil
      : "these servers still need an earlier cluster key: \(names.shortList) "
        + "(keep the old key in cluster.key until they have connected and received the new one)"
  }

  // MARK: Changing

  func withDesk<Value, Fault>(_ work: (inout ZoneDesk) throws(Fault) -> Value) throws(Fault) -> Value
  where Value: Sendable {
    try shared.withLock { shared throws(Fault) in
      let (digest, before) = (shared.desk.register.digest, shared.desk.roster.revision)
      defer {
        for effect in shared.desk.takeEffects() { carryOut(effect, &shared) }
        if shared.desk.roster.revision != before {
          shared.revision += 1
          store.writeSoon { self.content }
        }
        if shared.desk.register.digest != digest {
          shared.revision += 1
          store.writeSoon { self.content }
          ports.registerChanged()
          startThreadIfNeeded(&shared)
        }
      }
      return try work(&shared.desk)
    }
  }

  func merge(_ part: RegisterPart) { withDesk { $0.merge(part, now: Clock.monotonic) } }

  /// Returns when the register is on the disk, or with the cause why it is not.
  func write(wait: DiskQueue.Wait = .brief) async -> String? {
    await store.write(wait: wait) { self.content }
  }

  /// Asks a server to restart its machine. Returns its refusal; a connection that ends instead of answering counts as a yes.
  func reboot(_ name: NodeName) async -> String? {
    let desk = desk
    guard let line = desk.register[name].flatMap({ desk.line(of: $0.serial) }) else {
      return "\(name) is not connected"
    }
    let (answers, answer) = AsyncStream.makeStream(of: String?.self)
    post(.reboot(line, answer))
    let timer = Task {
      try await Task.sleep(for: .seconds(20))
      answer.finish()
    }
    defer { timer.cancel() }
    for await fault in answers { return fault }
    return nil
  }

  private func carryOut(_ effect: ZoneDesk.Effect, _ shared: inout Shared) {
    switch effect {
    case .spread(let part): ports.spread(part)
    case .dismiss(let line, let why): post(.dismiss(line, why), &shared)
    case .inform(let line): post(.inform(line), &shared)
    case .twin(let line, let name, let address):
      post(.send(line, .warning(words: Self.twinWords(name, address))), &shared)
      if shared.twins.updateValue((address, Clock.monotonic + Self.twinMemory), forKey: name) == nil {
        ports.record("warning", name.text, Self.twinWords(name, address))
      }
    case .event(let event, let name):
      guard shared.summary.tells(event, of: name.text, now: Clock.monotonic) else { return }
      let register: ZoneRegister = shared.desk.register
      ports.record(
        "zone_\(event.rawValue)", name.text, Self.cause(of: event, register[name] ?? register.keptRecord(of: name)))
    }
  }

  private static func cause(of event: ZoneDesk.Event, _ record: ServerRecord?) -> String {
    switch event {
    case .joined:
      let labels = record?.labels.value.joined(separator: ", ") ?? ""
      return
        "joined at \(record?.address.value?.description ?? "no address"), "
        + "\(labels.isEmpty ? "without labels" : "labelled \(labels)")"
    case .moved: return "its address is now \(record?.address.value?.description ?? "unknown")"
    case .left where record?.kept != nil: return "it is removed from the zone, and cluster.rejoin_within keeps its key"
    case .left: return "it has left the zone, and its key is revoked"
    case .silent: return "it has stopped reporting"
    case .back: return "it is reporting again"
    }
  }

  private static func twinWords(_ name: NodeName, _ address: IPAddress) -> String {
    "a second machine, at \(address), presents the key of \(name) and is refused (run `afloat leave --force` on it; "
      + "if the key was stolen, run `afloat forget \(name)`; "
      + "if this is one machine with two addresses, make it use the same source address for all core members)"
  }

  // MARK: The thread

  private func startThreadIfNeeded(_ shared: inout Shared) {
    guard !shared.hasThread, shared.desk.register.round > 0, let answer = shared.answer else { return }
    do {
      try Threads.start("zone") { [self, plan = shared.plan] in
        do { try ZoneLoop(keeper: self, plan: plan, answer: answer).run() } catch { setListenFault("\(error)") }
        self.shared.withLock { $0.hasThread = false }
      }
      shared.hasThread = true
    } catch { shared.listenFault = "\(error)" }
  }

  func post(_ call: Call) { shared.withLock { post(call, &$0) } }

  private func post(_ call: Call, _ shared: inout Shared) {
    if case .stop = call { shared.answer = nil }
    guard shared.hasThread else { return }
    shared.calls.append(call)
    if shared.calls.count == 1 { wake.signal() }
  }

  func takeCalls() -> [Call] { shared.withLock { exchange(&$0.calls, with: []) } }
  func setListenFault(_ fault: String?) { shared.withLock { $0.listenFault = fault } }

  func sweep(now: Instant) {
    withDesk { $0.sweep(now: now) }
    let summaries = shared.withLock {
      $0.twins = $0.twins.filter { now < $0.value.until }
      return $0.summary.takeSummaries(now: now)
    }
    for (event, words) in summaries { ports.record("zone_\(event.rawValue)", "zone", words) }
  }
}

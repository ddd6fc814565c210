// The program afloat-balancer, from its first instruction to its end: power dropped, configuration and listening sockets
// received, one worker per core, then the housekeeping.

internal import Balancing
internal import Control
internal import Kernel
internal import Primitives
internal import Routing
internal import TLS

package enum BalancerProgram {
  /// Runs as a child of the agent: control socket at descriptor 3, `ProgressPage` at 4, and the arguments of `ChildLaunch`.
  /// Returns the exit status.
  package static func run(arguments: [String]) -> Int32 {
    // The agent says when to stop, by a message or by its own end; a terminal's Ctrl-C is meant for the agent.
    Signals.ignoreRequestsToEnd()
    Threads.name("afloat-balancer")
    guard let launch = ChildLaunch(commandLine: arguments) else {
      Console.error("afloat-balancer is started by `afloat agent` (with --user NAME); do not run it directly")
      return 2
    }
    guard FileDescriptor.isOpen(3), FileDescriptor.isOpen(4) else {
      Console.error(
        "afloat-balancer: the channel to the agent (descriptors 3 and 4) is missing; run `afloat agent` instead")
      return 2
    }
    let control = ControlSocket(owning: FileDescriptor(owning: 3))
    if let mismatch = launch.mismatch {
      _ = try? control.send(MessageCoding.encode(BalancerReport.failed(mismatch)))
      return 1
    }
    NameLookup.limitTime()
    let descriptors = Privileges.raiseOpenFiles(to: ConnectionBudget.wantedDescriptors)
    do {
      let page = try ProgressPage(mapping: FileDescriptor(owning: 4))
      var warnings: [String] = []
      if let warning = try Privileges.drop(to: launch.user, keeping: []) { warnings.append(warning) }
      try Privileges.forbidDumps()
      let vault = TLSVault()
      var registry = ServerRegistry(now: Clock.monotonic, seed: UInt64(bitPattern: Clock.unixNanoseconds), vault: vault)
      var blocks: BlockDispatch = BlockDispatch()
      let (configuration, adjustments, sockets) = try awaitStart(control, vault, &registry, &blocks)
      var plane = try DataPlane(configuration, adjustments: adjustments, vault: vault)
      plane.blocks = blocks
      let seeds = try plane.start(
        sockets: sockets, descriptorLimit: Int(clamping: descriptors), registry: &registry)
      let poller = try Poller(capacity: 64)
      for seed in seeds { try startWorker(seed, blocks: blocks.filter, progress: page.counter(of: seed.index)) }
      var housekeeper = Housekeeper(
        plane, registry: registry, warnings: warnings, resolver: try NameResolver(), control: control, poller: poller)
      defer {
        housekeeper.registry.close()
        housekeeper.plane.accessLog.finish(milliseconds: 500)
      }
      try housekeeper.run()
      return 0
    } catch let error as SystemError where error.code == SystemError.connectionReset {
      return 0  // the agent ended before it said what to do
    } catch let error as DecodingError {
      Console.error("afloat-balancer: cannot read the configuration (\(error)): \(ChildLaunch.remedy)")
      return 1
    } catch {
      Console.error("afloat-balancer: \(error)")
      return 1
    }
  }

  /// Certificates and operators' orders come first, so that no client is accepted before them.
  private static func awaitStart(
    _ control: borrowing ControlSocket, _ vault: TLSVault, _ registry: inout ServerRegistry,
    _ blocks: inout BlockDispatch
  ) throws -> (BalancerConfiguration, Adjustments, sockets: [Int32]) {
    var adjustments = Adjustments()
    var sockets: [Int32] = []
    while var packet = try control.receive() {
      while let descriptor = packet.descriptors.takeFirst() { sockets.append(descriptor.release()) }
      switch try MessageCoding.decode(BalancerCommand.self, from: packet.bytes) {
      case .sockets: break
      case .tls(let update): vault.apply(update)
      case .orders(let orders):
        _ = registry.apply(orders, now: Clock.monotonic)
        adjustments.weights = orders.filter { $0.weight != nil }
      case .switches(let switches): adjustments.switches = switches
      case .blocks(let change, _): blocks.pass(change, token: 0, to: [])
      case .names(let orders): adjustments.names = orders
      case .start(let configuration):
        return (configuration, adjustments, sockets)
      default: throw BalancerFault("internal error: the agent's first message is not a start command")
      }
    }
    throw BalancerFault("internal error: the control socket is unexpectedly non-blocking")
  }

  private static func startWorker(_ seed: WorkerSeed, blocks: BlockFilter?, progress: ProgressPage.Counter)
    throws(SystemError)
  {
    // A worker that hangs before its first event counts too.
    progress.advance()
    try Threads.start("worker \(seed.index)") {
      if let core = seed.core { Threads.pin(to: core) }
      // Checks, the access log and new configurations are threads beside it.
      Threads.takeShortTurns()
      do {
        var worker = Worker(seed, progress: progress, poller: try Poller(capacity: 512))
        worker.blocks = blocks
        try worker.open(seed.first)
        worker.run()
        progress.end()
      } catch {
        seed.reports.post(.failed("\(error)"), from: seed.index)
      }
      seed.reports.post(.ended, from: seed.index)
    }
  }
}

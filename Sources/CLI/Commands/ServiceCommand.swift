// `afloat service` – restarts a service's databases in a safe order, or makes one replica anew.

internal import APIModel
internal import ArgumentParser
internal import Control
internal import Kernel
internal import Primitives

extension APIServiceCommand.Kind: ExpressibleByArgument {}

struct ServiceCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "service", abstract: "Restart the databases of a service, or rebuild a replica.",
    discussion: """
      `restart` restarts the replicas one by one, promotes one of them, and then
      restarts the old leader. If a limit such as max_connections was lowered, the
      leader goes first. If you name a node, only its database restarts, in place.
      `reinit` replaces a replica's data with a fresh copy from the leader, and discards any writes that the leader lacks.
      Both wait until replication is streaming again. If you interrupt the command,
      the current step still finishes.
      Examples: afloat service db restart
                afloat service db reinit n3
      """)

  @Argument(help: "The service.", completion: .names(.services))
  var service: String

  @Argument(help: "The action.")
  var action: APIServiceCommand.Kind

  @Argument(help: "The member to act on; required for reinit.", completion: .names(.members))
  var node: String?

  @OptionGroup var connection: ConnectionOptions

  /// For a database to start, replay and stream again. A copy has no limit.
  private static let readyTimeout = TimeSpan.seconds(600)
  /// For the member to begin.
  private static let beginTimeout = TimeSpan.seconds(60)
  /// For the result of a step that no longer runs. A member that has restarted never sends one.
  private static let resultTimeout = TimeSpan.seconds(15)
  /// Members report at least this often.
  private static let reportInterval = TimeSpan.seconds(1)
  /// A wait that lasts longer prints its reason.
  private static let explainInterval = TimeSpan.seconds(15)
  private static let detailsTimeout = TimeSpan.seconds(10)
  private static let pollInterval = TimeSpan.milliseconds(200)

  func validate() throws {
    if action == .reinit, node == nil {
      throw ValidationError("reinit needs the name of the node whose replica you want to rebuild")
    }
  }

  func run() throws {
    if let node { try command(node) } else { try restartUntilNothingIsPending() }
    if connection.json { Terminal.write(try JSONLine.text(try state())) }
  }

  /// A member may report a changed setting only after the order was chosen, so there can be a second round.
  private func restartUntilNothingIsPending() throws {
    var pending: [String] = []
    for _ in 0..<2 {
      try restartAll()
      pending = try settledState().members.flatMap { member in
        (member.database?.pendingRestart ?? []).map {
          "\($0 == "program" ? "the updated binary" : $0) on \(member.name)"
        }
      }
      if pending.isEmpty { return }
    }
    throw failure("a restart is still pending for \(pending.joined(separator: ", "))")
  }

  /// After a reload or a restart, a server's details come with its next checks.
  private func settledState() throws -> APIService {
    Threads.sleep(Self.reportInterval)
    let deadline = Clock.monotonic + Self.detailsTimeout
    while true {
      let now = try state()
      if Clock.monotonic >= deadline || now.members.allSatisfy({ $0.database != nil || $0.fit != true }) { return now }
      Threads.sleep(Self.pollInterval)
    }
  }

  private func restartAll() throws {
    let first = try settledState()
    let databases = first.members.filter { $0.role != "witness" }
    guard let leader = databases.first(where: { $0.name == first.leader }) else {
      throw failure("no node leads \(service) (run `afloat services \(service)` to see why)")
    }
    if let member = databases.first(where: { !isReady($0) }) {
      throw failure(
        "\(member.name) is not ready (\(member.reason)); "
          + "to restart a single node anyway, run afloat service \(service) restart NODE")
    }
    for member in databases {
      if let error = member.database?.startError {
        throw failure("restart refused, because PostgreSQL on \(member.name) would not start again: \(error)")
      }
    }
    let replicas = databases.filter { $0.name != leader.name }
    if leader.database?.restartsFirst == true {
      for member in [leader] + replicas { try command(member.name) }
      return
    }
    for member in replicas { try command(member.name) }
    try moveAway(from: leader.name)
    try command(leader.name)
  }

  /// The leader restarts in place if no replica can take over with all its logical slots.
  private func moveAway(from leader: String) throws {
    let now = try state()
    guard now.leader == leader else { return }
    let client = connection.client(timeout: MoveCommand.timeout)
    var refusal = "no replica is synchronous and free to take over"
    for member in now.members where member.name != leader && member.counts == true && member.promptSuccessor == true {
      do {
        _ = try client.ask(Endpoints.move, APIMoveRequest(vip: service, to: member.name))
        say("\(service) moved from \(leader) to \(member.name)")
        return try wait(for: leader, "become a replica of \(member.name)", within: Self.readyTimeout) { isReady($1) }
      } catch {
        refusal = "\(error)"
        guard try state().leader == leader else { throw error }
      }
    }
    say("\(leader) restarts without a handover: \(refusal)")
  }

  private func command(_ node: String) throws {
    let client = connection.client()
    let response = try client.ask(
      Endpoints.commandMember, APIServiceCommand(service: service, command: action, node: node, by: Operator.name))
    let before: APIServiceMember = try response.value()
    say(action == .restart ? "restarting \(node)" : "copying the leader's data to \(node)")
    var (shown, deadline) = (0, Clock.monotonic + Self.beginTimeout)
    try wait(for: node, "finish", within: .seconds(604_800)) { service, member in
      let percent = service.members.compactMap { $0.database?.copyProgress[node] }.first ?? 0
      if percent >= shown + 5 {
        shown = percent
        say("\(node) has \(percent) % of the data")
      }
      if member.commandRuns == true { deadline = Clock.monotonic + Self.resultTimeout }
      if Clock.monotonic >= deadline {
        throw failure("\(node) has not completed the \(action.rawValue) in time (\(member.reason))")
      }
      guard let count = member.commandsDone, count > before.commandsDone ?? 0 else { return false }
      if let error = member.commandError { throw failure("the \(action.rawValue) of \(node) failed: \(error)") }
      return true
    }
    try wait(for: node, "resume replication", within: Self.readyTimeout) {
      isReady($1) && (before.counts != true || $1.counts == true)
    }
    say("\(node) is ready")
  }

  private func isReady(_ member: APIServiceMember) -> Bool {
    member.fit == true && (member.role == "leader" || member.streaming == true)
  }

  private func wait(
    for node: String, _ goal: String, within limit: TimeSpan,
    until isDone: (APIService, APIServiceMember) throws -> Bool
  ) throws {
    let deadline = Clock.monotonic + limit
    var explainAt = Clock.monotonic + Self.explainInterval
    while true {
      let service = try state()
      guard let member = service.members.first(where: { $0.name == node }) else {
        throw failure("\(node) is no longer a member")
      }
      if try isDone(service, member) { return }
      if Clock.monotonic >= explainAt, member.commandRuns != true {
        say("waiting for \(node): \(member.reason)")
        explainAt = Clock.monotonic + Self.explainInterval
      }
      guard Clock.monotonic < deadline else { throw failure("\(node) did not \(goal) in time (\(member.reason))") }
      Threads.sleep(Self.pollInterval)
    }
  }

  private func state() throws -> APIService { try connection.client().service(named: service) }

  private func say(_ line: String) {
    if !connection.json { Terminal.write(Words.printable(line) + "\n") }
  }

  private func failure(_ message: String) -> CommandFailure { CommandFailure(Words.printable(message)) }
}

extension AgentClient {
  func service(named name: String) throws -> APIService {
    let services: [APIService] = try get(Endpoints.services)
    if let found = services.first(where: { $0.name == name }) { return found }
    let known = services.map(\.name).joined(separator: ", ")
    throw CommandFailure(
      Words.printable("there is no service \(name)\(known.isEmpty ? "" : " (services are \(known))")"))
  }
}

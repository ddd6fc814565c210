// The Sentinels' part of a Redis check. They are all asked beside the server, and their events have the server's token.

internal import Control
internal import Health
internal import Kernel
internal import Primitives

final class SentinelRound {
  let question: RedisQuestion
  private var probes: [HealthProbe]
  private var vote: SentinelVote

  /// `tls` is that of the server's own check.
  init(
    _ sentinels: DatabaseLogin.Sentinels, about server: ServerConfiguration, in pool: PoolConfiguration,
    tls: ServerTLS?,
    scripts: ScriptRuns, sockets: CheckSockets
  ) {
    let hosts: [String] = ["\(server.endpoint.address)", server.hostName].compactMap { $0 }
    let question: RedisQuestion = RedisQuestion(
      .master(sentinels.master, hosts: hosts, port: pool.check.port ?? server.endpoint.port),
      password: sentinels.password?.text)
    self.question = question
    var asking: PoolConfiguration = pool
    (asking.check.kind, asking.check.port, asking.check.usesTLS) = (.login(DatabaseLogin(.redis)), nil, tls != nil)
    probes = sentinels.endpoints.map { endpoint in
      var sentinel: ServerConfiguration = ServerConfiguration(name: server.name, endpoint: endpoint)
      sentinel.tls = server.tls
      return HealthProbe(sentinel, asking, redis: question, scripts: scripts, sockets: sockets)
    }
    vote = SentinelVote(sentinelCount: probes.count)
  }

  func start(now: Instant) {
    vote.beginRound()
    for index in probes.indices { vote.votes[index] = probes[index].start(now: now) }
  }

  func watch(_ poller: borrowing Poller, _ token: UInt64) throws(SystemError) {
    for probe in probes where probe.isRunning { try probe.watch(poller, token) }
  }

  /// The event may be of any socket, so each one is read. `own` does that for the server's.
  func advance(now: Instant, _ memory: ProbeMemory, own: () -> CheckOutcome?) -> CheckOutcome? {
    if vote.own == nil { vote.own = own() }
    for index in probes.indices where vote.votes[index] == nil {
      vote.votes[index] = probes[index].advance(.read, now: now, memory)
    }
    return vote.outcome
  }

  /// `own` counts unless the server has responded.
  func timedOut(own: CheckOutcome) -> CheckOutcome {
    vote.own = vote.own ?? own
    for index in probes.indices where vote.votes[index] == nil { vote.votes[index] = probes[index].timedOut() }
    return vote.outcome ?? own
  }

  func close() { for index in probes.indices { probes[index].close() } }
}

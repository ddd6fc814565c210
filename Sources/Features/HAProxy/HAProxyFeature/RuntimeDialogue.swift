// Carries out the commands of one connection to the runtime socket. A change is the same as `afloat server`.

internal import APIModel
internal import AgentKit
internal import Control
internal import Primitives
internal import RuntimeAPI

struct RuntimeDialogue: Dialogue {
  var session: RuntimeSession
  let user: String?
  let source: StatisticsSource
  let shutdown: SessionShutdown
  let agent: any RunningAgent

  private var controls: any NodeControls { shutdown.context.controls }

  var timeout: TimeSpan { .seconds(Int64(session.timeoutSeconds)) }
  var outlastsClient: Bool { session.level == .admin }
  var isOver: Bool { session.isOver }

  mutating func receive(_ bytes: [UInt8]?) { session.receive(bytes) }

  mutating func respond() async -> String? {
    switch session.next() {
    case nil: return nil
    case .write(let text): return text
    case .ask(let command):
      do { return RuntimeSession.framing(try await carryOut(command)) } catch {
        return RuntimeSession.framing("\(error)")
      }
    }
  }

  private func carryOut(_ command: RuntimeCommand) async throws -> String {
    switch command {
    case .showStat(let filter, let format):
      return try await source.read { list in
        guard let selection = list.select(filter) else { throw Refusal(.notFound, "No such proxy.") }
        return selection
      } _: {
        StatisticsText.text($0.rows.filter(filter.admits), as: format)
      }
    case .showServersState(let backend):
      return try await source.read { list in
        guard let backend else { return list.select(list.all, frontends: false, servers: .all) }
        guard let proxy = list.backend(named: backend) else { throw Refusal(.notFound, "Can't find backend.") }
        return list.select([proxy], frontends: false, servers: .all)
      } _: {
        ServerStateText.text($0.rows)
      }
    case .showInfo:
      return try await source.read({ $0.select($0.all, frontends: true, servers: nil) }) { [source] in
        source.information($0)
      }
    case .getWeight(let target):
      let server: Proxies.Server = try await find(target)
      return "\(server.figures.weight) (initial \(server.initialWeight))"
    case .change(let target, let change): return try await carryOut(change, on: find(target))
    case .lower, .prompt, .setTimeout, .quit, .invalid:
      preconditionFailure("the session responds to this command itself")
    }
  }

  private func find(_ target: RuntimeCommand.Target) async throws -> Proxies.Server {
    let servers: [Proxies.Server] = try await source.read { list in
      guard let proxy = list.backend(named: target.backend) else { throw Refusal(.notFound, "No such backend.") }
      return list.select([proxy], frontends: false, servers: .named(list.ownNames(ofServer: target.server)))
    } _: {
      $0.servers
    }
    guard let server = servers.first(where: { $0.name == target.server }) else {
      throw Refusal(.notFound, "No such server.")
    }
    return server
  }

  private func carryOut(_ change: RuntimeCommand.Change, on server: Proxies.Server) async throws -> String {
    let author: String = "\(user ?? "a user") (by HAProxy's socket)"
    var request: APIServerRequest = APIServerRequest(pool: server.pool.name, server: server.figures.name, by: author)
    switch change {
    case .state(let state): request.state = ServerAdministration(rawValue: state.rawValue)
    case .weight(let weight): request.weight = weight
    case .percent(let percent): request.weight = min(server.initialWeight * percent / 100, RuntimeCommand.maximumWeight)
    case .healthChecks(true), .agentChecks(false): return ""
    case .healthChecks(false):
      return "Afloat cannot disable health checks. To take the server out, use 'disable server'."
    case .agentChecks(true): return "Agent was not configured on this server, cannot enable."
    case .endSessions:
      note(pending: await shutdown.reset(request.server, in: request.pool, by: author), request)
      return ""
    }
    // An override would hide later changes of the file.
    if request.weight == server.configured?.weight, request.weight != nil { request.weight = -1 }
    let answer: APIServerAnswer = try await agent.setServer(request)
    note(pending: answer.pending, unwritten: answer.unwritten ?? [], request)
    return ""
  }

  /// Scripts take any response for an error, so the remarks on a change go to the events.
  private func note(pending members: [String], unwritten: [String] = [], _ request: APIServerRequest) {
    let pending: [String] =
      members.isEmpty ? [] : ["these members have not confirmed the change: \(members.joined(separator: ", "))"]
    for remark in unwritten + pending {
      controls.record("warning", subject: "\(request.pool)/\(request.server)", cause: remark)
    }
  }
}

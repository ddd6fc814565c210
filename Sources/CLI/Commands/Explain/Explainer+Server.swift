// Explains the state of a server in its pool.

package import APIModel
internal import Control

extension Explainer {
  /// The pool may be left out if only one has such a server.
  package func server(_ path: String, kept: APIKeptKey? = nil) throws -> Explanation {
    let all = status.pools.flatMap { pool in
      pool.servers.map { (name: "\(pool.name)/\($0.name)", pool: pool, server: $0) }
    }
    let found = all.filter { $0.name == path || $0.server.name == path }
    if found.isEmpty, let kept, path == kept.name || status.pools.contains(where: { path == "\($0.name)/\(kept.name)" })
    {
      return explain(kept, as: "server", path)
    }
    guard let (name, pool, server) = found.first else { throw unknown("server", path, among: all.map(\.name)) }
    guard found.count == 1 else {
      throw APIError(error: "several pools have a server with that name (choose from \(list(found.map(\.name))))")
    }
    let state = server.isReplica ? "a replica" : words(server.state) + (server.isOutlier ? ", but ejected" : "")
    var result = begin("server", name, state: server.state.rawValue, "server \(name) (\(server.address)) is \(state)")
    // Users cannot put "@" into the name of a pool.
    if pool.name.contains("@") {
      result.why = ["it forwards to site \(server.name), and is down while that site is unreachable"]
      result.changes = [
        "it gets clients while site \(server.name) is active and the local site cannot serve them itself (see afloat dns)"
      ]
      return result
    }
    let rule = rules.pools[pool.name]
    if rule?.checked == false { result.why.append("pool \(pool.name) has no health check (check: none)") }
    if !server.lastCheck.isEmpty { result.why.append("last check: \(server.lastCheck)") }
    result.why += status.conditions.filter {
      [.sideOutlier, .poolErrors].contains($0.code) && $0.subject == .pool(pool.name)
    }
    .map(\.message)
    if let rule { result.changes += healthChanges(of: server, rule) }
    addOrders(of: server, to: &result)
    result.why.append(
      "it has \(Words.count(server.connections, "connection")) from this node; "
        + "requests: \(server.requests), failures: \(server.failures)"
    )
    if let writer: APIWriter = pool.writer {
      result.why.insert("pool \(pool.name) has `balance: one`: \(writer.words(now: now))", at: 0)
      if server.name == writer.server {
        result.changes.append("another server takes over when this one is down or drained for most voters")
      } else if server.takesNewClients {
        result.changes.append("`afloat move pool/\(pool.name) \(server.name)` makes it the writer")
      }
      return result
    }
    let others = pool.servers.filter { $0.name != server.name && $0.takesNewClients && !$0.isOutlier }
    let primaries = others.filter { $0.state == .up }
    if server.state == .up, server.weight > 0, !server.isOutlier {
      result.why.append(
        "its weight is \(server.weight); "
          + "the servers that are up have a total weight of \(primaries.reduce(server.weight) { $0 + $1.weight })"
      )
    }
    if server.state == .backup { result.why.append("a backup gets clients only while no other server is up") }
    let heirs =
      others.isEmpty ? rule?.fallback.map { "pool \($0)" } : list((primaries.isEmpty ? others : primaries).map(\.name))
    result.why.append(
      heirs.map { "without it, clients go to \($0)" } ?? "no other server of pool \(pool.name) takes clients")
    return result
  }

  func words(_ state: APIServer.State) -> String {
    switch state {
    case .up, .down: state.rawValue
    case .starting: "waiting for a check to pass"
    case .drain: "drained"
    case .maint: "in maintenance"
    case .backup: "up as a backup"
    }
  }

  private func healthChanges(of server: APIServer, _ rule: APIRules.Health) -> [String] {
    if server.isOutlier {
      return ["it returns after the ejection period, after a restart, or when no other server is left"]
    }
    switch server.state {
    case .up, .backup:
      let fall =
        "it goes down after \(Words.count(rule.fall, "failed check")) in a row (checked every \(span(rule.everyMilliseconds)))"
      return (rule.checked ? [fall] : [])
        + (rule.ejectAfter.map {
          ["it may be temporarily ejected from the pool after \(Words.count($0, "failed request"))"]
        } ?? [])
    case .down where server.exclusion == .ejected:
      return ["it was ejected after failed requests; it returns after the ejection period if its health checks pass"]
    case .down where server.exclusion == .agentUnreachable:
      return ["it returns when its agent is reachable again (see afloat explain node \(server.member ?? server.name))"]
    case .down where server.isReplica: return ["it is a working replica, and gets clients once it is the primary"]
    case .down where rule.checked:
      return [
        "it comes up after \(Words.count(rule.rise, "passed check")) in a row (checked every \(span(rule.downMilliseconds)))"
      ]
    case .down, .starting: return ["it gets clients once the balancer marks it as up"]
    case .drain, .maint: return []
    }
  }

  private func addOrders(of server: APIServer, to result: inout Explanation) {
    let (command, nodeDrain) = ("afloat server \(result.name)", drain(of: server.member))
    if let nodeDrain {
      result.why.insert(words(nodeDrain) + ", and the server runs on that node", at: 0)
      result.changes.append("`afloat undrain \(nodeDrain.node)` ends the drain of its node")
    } else if server.state == .drain || server.state == .maint {
      result.why.insert("an operator ran `\(command) \(server.state.rawValue)`", at: 0)
      result.changes.append("`\(command) ready` puts it back into service")
    } else {
      result.changes.append(
        server.state == .down
          ? "`\(command) maint` keeps it out of service" : "`\(command) drain` takes it out of service gracefully")
    }
    if server.weight == 0 {
      result.why.append("its weight is 0, so it gets no new clients")
      result.changes.append("`\(command) weight 100` gives it a share of new clients")
    }
  }
}

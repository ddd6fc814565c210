// HAProxy's statistics page and runtime socket, for the tools that were written for them.

package import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import RuntimeAPI
internal import Settings

package enum HAProxyFeature: Feature {
  package static func prepare(_ start: inout PlannedStart) -> Builder {
    { context in
      let shutdown: SessionShutdown = SessionShutdown(context: context)
      let tracker: StatusTracker = StatusTracker(context)
      return [
        HAProxyPorts(
          source: StatisticsSource(context, tracker), adminSource: StatisticsSource(context, tracker),
          shutdown: shutdown),
        shutdown, tracker,
      ]
    }
  }
}

private struct HAProxyPorts: AgentPart, SidePortProviding {
  let source: StatisticsSource
  /// Readers cannot crowd out a deployment.
  let adminSource: StatisticsSource
  let shutdown: SessionShutdown

  func sidePorts(of configuration: Configuration, _ agent: any RunningAgent) -> [SidePort] {
    let sockets: [SidePort] = configuration.haproxy.sockets.map { socket in
      let place: SidePort.Place =
        switch socket.place {
        case .network(let endpoint): .network(endpoint)
        case .unix(let path, let user, let group, let mode):
          .unix(LocalListener(path: path, user: user, group: group, mode: mode))
        }
      let level: RuntimeSession.Level =
        switch socket.level {
        case .user: .user
        case .operator: .operator
        case .admin: .admin
        }
      return SidePort(
        "haproxy.sockets", at: place, terms: socket.level.rawValue,
        .dialogue {
          RuntimeDialogue(
            session: RuntimeSession(level: level), user: $0, source: level == .admin ? adminSource : source,
            shutdown: shutdown, agent: agent
          )
        })
    }
    guard let endpoint: Endpoint = configuration.haproxy.statistics else { return sockets }
    return sockets + [SidePort("haproxy.statistics_port", at: .behindBalancer(endpoint), .http { await page($0) })]
  }

  private func page(_ request: PlainRequest) async -> PlainResponse {
    let options: [Substring] = Array(request.target.split(separator: ";", omittingEmptySubsequences: false).dropFirst())
    guard !options.contains("json-schema") else {
      return PlainResponse(501, "Afloat serves these statistics only as a page, and as ;csv, ;typed or ;json.\n")
    }
    let format: StatisticsText.Format? =
      options.contains { $0.hasPrefix("csv") }
      ? .csv : options.contains("json") ? .json : options.contains("typed") ? .typed : nil
    // A route sets this header to limit the page to some proxies.
    let scopes: [[Substring]] = request.header("X-Statistics-Scope").map { $0.split(separator: " ") }
    do {
      return try await source.read { list in
        let shown: [ProxyList.Proxy] = list.all.filter { proxy in scopes.allSatisfy { $0.contains(proxy.name[...]) } }
        return list.select(shown, frontends: true, servers: .all)
      } _: { [node = source.node] proxies in
        let rows: [StatisticsRow] = proxies.rows
        guard let format else {
          return PlainResponse(
            200, StatisticsText.page(rows, node: node, refreshes: !options.contains("norefresh")),
            contentType: "text/html; charset=utf-8")
        }
        let text: String = StatisticsText.text(rows, as: format) + "\n"
        return format == .json ? PlainResponse(200, text, contentType: "application/json") : PlainResponse(200, text)
      }
    } catch { return PlainResponse(503, "\(error)\n") }
  }
}

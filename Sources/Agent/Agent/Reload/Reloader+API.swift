// The reloader's routes and conditions.

internal import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

extension Reloader {
  nonisolated func addRoutes(to table: any RouteTable, _ agent: any RunningAgent) {
    table.post(Endpoints.reload) { request, _ in try await self.reload(request) }
    table.post(Endpoints.rollback) { request, _ in try await self.rollBack(request) }
    table.get(Endpoints.configurations) { _ in try self.history.accepted() }
    table.get(Endpoints.configurationText) { call in
      guard let number = call.parameter("number").flatMap({ Int($0) }) else {
        throw Refusal(.invalid, "the configuration number is missing or invalid (see GET /v1/config)")
      }
      return try self.history.text(of: number)
    }
  }

  nonisolated func contribute(to sources: inout APISources) {
    let node = Condition.Subject.node(sources.node.text)
    if let refusal = board.refusal {
      sources.conditions.append(
        board.isFallback
          ? Condition(.configurationFallback, node, refusal)
          : Condition(.configurationRefused, node, refusal))
    }
    sources.conditions += LoadedConfiguration.faultsOfSecrets(
      of: sources.configuration, file: options.configurationFile, read: ConfigurationFiles.read
    ).map { Condition(.startWouldFail, node, "the agent would fail at its next start: \($0)") }
    if sources.configuration.cluster?.members.contains(where: { $0.name == sources.node }) == true,
      (try? sources.configuration.nodeName(option: options.node, hostname: Host.name)) != sources.node,
      (try? sources.configuration.nodeName(
        option: options.node, hostname: Host.name, former: StoredName(in: options.stateDirectory).name)) != sources.node
    {
      sources.conditions.append(
        Condition(
          .startWouldFail, node,
          "the host's name is now \(Host.name), so the agent would not start as \(sources.node)",
          remedy: "restore the host's name"))
    }
    let configuration: Configuration = sources.configuration
    sources.conditions += passwords.use { configuration.outdatedPasswords($0) }
      .map { Condition(.passwordsOutdated, node, $0) }
    sources.conditions += addressLists.use { file in
      configuration.addressLists.compactMap { Self.difference(of: $0, from: file($0.path)) }
    }.map { Condition(.addressListOutdated, node, $0) }
  }

  private static func difference(of list: AddressList, from file: AddressFile) -> String? {
    if let error = file.errors.first {
      return "\(error); the list's routes refuse all clients\(list.isUsable ? " after the next start" : "")"
    }
    return file.list == list
      ? nil
      : "the address list \(list.path) has changed, but Afloat has not loaded it (run afloat apply or afloat reload)"
  }
}

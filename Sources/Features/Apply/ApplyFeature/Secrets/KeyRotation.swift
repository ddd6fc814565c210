// Rotates the cluster's key, and with it every secret that derives from the key. It can be repeated after an interruption.

internal import APIModel
internal import AgentKit
internal import Apply
internal import Control
internal import Cryptography
internal import Kernel
internal import Primitives
internal import Settings

struct KeyRotation: ClusterReading {
  /// Servers get their new keys within seconds.
  private static let keyWait: TimeSpan = .seconds(20)

  let orders: ApplyOrders

  var cluster: Cluster { orders.cluster }
  private var place: ApplyPlace { orders.place }

  func run(_ request: APIKeyRotation, _ agent: any RunningAgent) async throws -> APIApplyAnswer {
    // A member that was removed during an unfinished rotation knows that rotation's key.
    let repeats = plan.cluster.keys.count > 1
    let (restored, serial) = await (filesToRestore(), orders.driver.node.record.committed?.serial)
    var answer = try await rotateOnce(request, agent)
    if repeats, answer.outcome == .applied { answer = try await rotateOnce(request, agent) }
    if answer.serial != serial ?? 0 { answer.warnings += restored }
    if answer.outcome == .applied {
      _ = try await orders.settles(areAllConnected)
      try await DatabaseConfirmation(agent).confirmPasswords(&answer)
      let file: [UInt8] = try await orders.running(agent).bytes
      answer.warnings += KeptSecrets.lines(of: try orders.parse(file), bytes: file, file: place.directory.file)
    }
    answer.override = nil
    return answer
  }

  private func filesToRestore() async -> [String] {
    var lines: [String] = []
    for peer in place.reachable.sorted() {
      let response = await peers.request(ApplyDriver.Command.localFiles, of: peer, timeout: .seconds(3))
      lines += (response?.decoded(as: ApplyFindings.self)?.changes ?? []).map { "\(peer): \($0)" }
    }
    return lines
  }

  /// The agents connect anew when a key goes.
  private func areAllConnected() async -> Bool {
    let others = plan.cluster.members.map(\.name).filter { $0 != plan.node }
    for peer in others {
      let response = await peers.request(ApplyDriver.Command.reachableMembers, of: peer, timeout: .seconds(1))
      guard response?.decoded(as: [NodeName].self)?.count == others.count else { return false }
    }
    return place.reachable.count == others.count
  }

  /// The first version adds the new key, and the second drops the old one once nobody needs it.
  private func rotateOnce(_ request: APIKeyRotation, _ agent: any RunningAgent) async throws -> APIApplyAnswer {
    if plan.cluster.keys.count == 1 {
      var draft = try await orders.commonDraft(by: request.by, agent)
      guard let name = place.keyNames(of: try orders.parse(draft.main.bytes)).first ?? nil,
        let old = try place.directory.read(name)
      else {
        throw Refusal(
          .conflict, "the cluster's key file is outside \(place.directory.root), so you must rotate it by hand")
      }
      draft.files = [name: .newKey(), name + ".previous": old]
      let answer = try await orders.submit(try draft.naming(keys: [name, name + ".previous"], orders), agent)
      guard answer.outcome == .applied else { return answer }
    }
    let deadline = Clock.monotonic + Self.keyWait
    var lacking = await lackingKey(agent)
    while !lacking.isEmpty, Clock.monotonic < deadline {
      try await Task.sleep(for: .milliseconds(200))
      lacking = await lackingKey(agent)
    }
    guard lacking.isEmpty else {
      var answer = APIApplyAnswer(
        .unfinished, "the old key stays valid until every node has the new one (run afloat key rotate again)",
        serial: await orders.driver.node.record.committed?.serial ?? 0)
      answer.problems = lacking
      return answer
    }
    var draft = try await orders.commonDraft(by: request.by, agent)
    let configuration = try orders.parse(draft.main.bytes)
    draft.removed = place.keyNames(of: configuration).dropFirst().compactMap(\.self)
    var answer = try await orders.submit(
      try draft.naming(keys: [configuration.cluster?.keyFiles[0].path ?? ""], orders), agent)
    if answer.outcome == .applied {
      answer.message = "the cluster has a new key, and the old one is no longer valid (nor are earlier invitations)"
    }
    if answer.outcome == .refused { answer.outcome = .unfinished }
    return answer
  }

  private func lackingKey(_ agent: any RunningAgent) async -> [String] {
    let (reports, reachable) = (freshReports, place.reachable.union([plan.node]))
    let own = HeartbeatAuthenticator(clusterKeys: plan.cluster.keys).signingKeyID
    let members = plan.cluster.members.map(\.name).filter {
      !reachable.contains($0) || reports[$0]?.keyIDs?.first != own
    }
    let servers = await agent.sources().shown.zone?.oldKey ?? 0
    let isSettled = await orders.driver.node.isSettled || place.store.entries.isEmpty
    return members.map { "\($0): it has not confirmed the new key" }
      + (servers == 0 ? [] : ["\(servers) of the zone's servers lack the new key (see afloat members --state old_key)"])
      + (isSettled || !members.isEmpty
        ? [] : ["the members are not all running the same configuration (run afloat apply)"])
  }
}

extension ApplyOrders.Draft {
  fileprivate func naming(keys: [String], _ orders: ApplyOrders) throws -> Self {
    var (draft, editor) = (self, ConfigurationEditor(main.bytes))
    let items = keys.map {
      $0.allSatisfy { $0.isLetter || $0.isNumber || "./-_".contains($0) } ? "file:\($0)" : "\"file:\($0)\""
    }
    editor.replace(
      "key", in: ["cluster"], by: items.count == 1 ? " \(items[0])" : " [\(items.joined(separator: ", "))]")
    guard try orders.parse(editor.bytes, shownAs: "the edited file").cluster?.keyFiles.map(\.path) == keys else {
      throw Refusal(
        .conflict, "cluster.key is written in a way that Afloat cannot edit",
        advice: "write it as `key: file:cluster.key`")
    }
    draft.main.bytes = editor.bytes
    return draft
  }
}

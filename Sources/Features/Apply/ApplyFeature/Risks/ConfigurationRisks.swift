// The risks of a new configuration that no trial would notice, because the cluster stays healthy. `apply` and `reload` both ask.

internal import APIModel
internal import AgentKit
internal import Control
internal import Dispatch
internal import Kernel
internal import Neighbours
internal import Primitives
internal import Settings

struct ConfigurationRisks: AgentPart {
  /// Each probe occupies a thread. Further new addresses are not probed.
  private static let maximumProbeCount: Int = 32

  /// Nil on a node that is no member.
  let member: (place: ApplyPlace, driver: ApplyDriver)?

  func risks(of proposed: ProposedChange) async -> [Risk] {
    if case .load(let reload) = proposed {
      return Self.emptiedPasswords(reload) + Self.emptiedLists(reload) + Self.missingAddresses(reload)
    }
    guard case .configuration(let change) = proposed else { return [] }
    let (before, after): (Configuration, Configuration) = (change.before, change.after)
    let common: [Risk] = LostEndpoints(from: before, to: after).risks + after.risksOfMemory(since: before)
    guard let (place, driver) = member else { return common }
    var risks: [Risk] = await usedAddresses(change, place) + common
    risks += holderChanges(change, place) + before.interruptions(by: after)
    risks += await droppedKeys(change, place, driver)
    return risks + MovedMembers(in: after, place).risks
  }

  /// A truncated file locks all users out, and a trial does not count requests for a sign-in.
  private static func emptiedPasswords(_ reload: Reload) -> [Risk] {
    func paths(_ one: Configuration, areEmpty: Bool) -> Set<String> {
      Set(
        one.listeners.flatMap(\.routes).compactMap(\.auth?.passwords).filter { $0.hasUsers != areEmpty }.map(
          \.path))
    }
    return paths(reload.before, areEmpty: false).intersection(paths(reload.configuration, areEmpty: true)).sorted().map
    {
      Risk(
        .fileEmptied, "the password file \($0) has no users left, so its routes would admit nobody",
        remedy: "restore the file")
    }
  }

  /// A failed download often leaves an empty file, and a trial cannot see that blocked clients are admitted.
  private static func emptiedLists(_ reload: Reload) -> [Risk] {
    let filled = Set(reload.before.addressLists.filter { $0.count > 0 }.map(\.path))
    return reload.configuration.addressLists.filter { $0.count == 0 && filled.contains($0.path) }.map {
      Risk(.fileEmptied, "the address list \($0.path) has no entries left", remedy: "restore the file")
    }
  }

  /// The others would stop hearing this member at once.
  private static func missingAddresses(_ reload: Reload) -> [Risk] {
    func own(_ one: Configuration) -> [IPAddress] {
      one.cluster?.members.first { $0.name == reload.plan.node }?.addresses ?? []
    }
    guard reload.before.cluster?.members.contains(where: { $0.name == reload.plan.node }) == true else { return [] }
    return own(reload.configuration).filter {
      !own(reload.before).contains($0) && !NetlinkConnection.ownAddresses().contains($0)
    }.map {
      Risk(.addressMissing, "this machine does not have the address \($0)", remedy: "correct cluster.members")
    }
  }

  /// A cloud's network responds for every address that it knows, so only VIPs that use ARP are probed.
  private func usedAddresses(_ change: ConfigurationChange, _ place: ApplyPlace) async -> [Risk] {
    // Until the adoption, keepalived has the addresses.
    guard change.after.cluster?.adopt == nil || place.controls.view.adoption?.phase == .adopted else { return [] }
    let known: Set<IPAddress> = Set(change.knownVIPs.flatMap(\.addresses).map(\.address))
    let new: [(VIPConfiguration, IPAddress)] = change.probedVIPs.with(.arp).flatMap { vip in
      vip.addresses.map(\.address).filter { !known.contains($0) }.map { (vip, $0) }
    }
    return await withTaskGroup(of: String?.self) { group in
      for (vip, address) in new.prefix(Self.maximumProbeCount) {
        group.addTask {
          await owner(of: address, on: vip.interface, place).map {
            "\(address) of VIP \(vip.name) is already in use by \($0)"
          }
        }
      }
      var causes: [String] = []
      for await case let cause? in group { causes.append(cause) }
      return causes.sorted().map { Risk(.addressInUse, $0, remedy: "choose a free address") }
    }
  }

  private func owner(of address: IPAddress, on interface: String, _ place: ApplyPlace) async -> String? {
    if NetlinkConnection.ownNetworks(of: interface).contains(where: { $0.address == address }) {
      return place.plan.node.text
    }
    return await withCheckedContinuation { continuation in
      DispatchQueue.global().async { continuation.resume(returning: AddressProbe.owner(of: address, on: interface)) }
    }
  }

  /// Only a VIP's own move keeps connections. A trial would reset them a second time when it is undone.
  private func holderChanges(_ change: ConfigurationChange, _ place: ApplyPlace) -> [Risk] {
    guard place.plan.cluster.members.count > 1 else { return [] }
    let holders: [String: NodeName] = (place.controls.view.elector?.vips ?? []).reduce(into: [:]) {
      $0[$1.name] = $1.holder
    }
    var names: [IPAddress: String] = [:]
    for vip in change.before.vips { for prefix in vip.addresses { names[prefix.address] = vip.name } }
    return change.after.vips.flatMap { new in
      new.addresses.map(\.address).compactMap { address in
        guard let old: String = names[address], holders[old] != nil, holders[old] != holders[new.name] else {
          return nil
        }
        return Risk(
          .trafficInterrupted,
          "\(address) changes from VIP \(old) to VIP \(new.name), and a new holder would reset its open connections",
          remedy: holders[new.name] == nil ? "keep the VIP's name" : "bring both VIPs to one node with afloat move")
      }
    }
  }

  /// A file that was saved before a key rotation lists only one key. The reachable members check their own keys.
  private func droppedKeys(_ change: ConfigurationChange, _ place: ApplyPlace, _ driver: ApplyDriver) async -> [Risk] {
    guard let keys: [[UInt8]] = change.keys, !Set(place.plan.cluster.keys).isSubset(of: keys) else { return [] }
    let staying: Set<NodeName> = Set(place.plan.cluster.members.map(\.name)).intersection(
      (change.after.cluster?.members ?? []).map(\.name))
    var absent: [String] = staying.subtracting(place.reachable).subtracting([place.plan.node]).map(\.text).sorted()
    if let count: Int = await driver.agent?.sources().shown.zone?.oldKey, count > 0 {
      absent.append("\(count) of the joined servers")
    }
    guard !absent.isEmpty else { return [] }
    return [
      Risk(
        .keyDropped, "the file drops a key from cluster.key, which may lock out \(absent.shortList)",
        remedy: "keep the current cluster.key in the file until all nodes are back and the rotation is finished")
    ]
  }
}

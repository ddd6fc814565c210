// A new VIP must not take the address of a running machine. No trial would notice that, because the cluster stays healthy.

internal import APIModel
internal import AgentKit
internal import Apply
internal import Control
internal import Dispatch
internal import Kernel
internal import Neighbours
internal import Primitives
internal import Settings

extension ApplyOrders {
  /// Each probe occupies a thread. Further new addresses are not probed.
  private static let maximumProbeCount = 32

  func refuseUsedAddresses(from before: Configuration, to after: Configuration) async throws {
    // Until the adoption, keepalived has the addresses.
    guard after.cluster?.adopt == nil || controls.view.adoption?.phase == .adopted else { return }
    // Other members may already run a version that this one does not.
    let committed = await driver.node.record.committed.flatMap { place.store.bundle($0.content) }
    let vips = before.vips + (committed.flatMap { try? parse($0.main.bytes) }?.vips ?? [])
    let known = Set(vips.flatMap(\.addresses).map(\.address))
    var local = after
    local.localize(for: plan.node)
    let new = local.vips.flatMap { vip in vip.addresses.map(\.address).filter { !known.contains($0) }.map { (vip, $0) }
    }
    let problems = await withTaskGroup(of: String?.self) { group in
      for (vip, address) in new.prefix(Self.maximumProbeCount) {
        group.addTask {
          await owner(of: address, on: vip.interface).map { "\(address) of VIP \(vip.name) is already in use by \($0)" }
        }
      }
      var problems: [String] = []
      for await case let problem? in group { problems.append(problem) }
      return problems
    }
    guard let problem = problems.min() else { return }
    throw Refusal(.conflict, problem, advice: "choose a free address, or override with --force", override: "--force")
  }

  private func owner(of address: IPAddress, on interface: String) async -> String? {
    if NetlinkConnection.ownNetworks()[interface]?.contains(where: { $0.address == address }) == true {
      return plan.node.text
    }
    return await withCheckedContinuation { continuation in
      DispatchQueue.global().async { continuation.resume(returning: AddressProbe.owner(of: address, on: interface)) }
    }
  }
}

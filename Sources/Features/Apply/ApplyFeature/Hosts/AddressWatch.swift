// Brings a member back whose machine has got another address. Its channel uses that address, which the others accept once an operator
// has applied it. The member then fetches that version like any missed one, and restarts with it.

internal import APIModel
internal import AgentKit
internal import Apply
internal import Control
internal import Kernel
internal import Primitives
internal import ServiceLifecycle
internal import Settings

struct AddressWatch: AgentPart, ClusterReading {
  private static let interval: Duration = .seconds(2)

  let place: ApplyPlace
  let driver: ApplyDriver

  var cluster: Cluster { place.cluster }

  func run(_ agent: any RunningAgent) async {
    await cancelWhenGracefulShutdown {
      var previous: IPAddress?
      while (try? await Task.sleep(untilPollEvery: Self.interval)) != nil {
        let address: IPAddress? = newAddress
        guard exchange(&previous, with: address) != nil, var link: ClusterLink.Settings = plan.link else { continue }
        link.addresses[0] = address ?? link.address
        peers.link.update(link)
        // Only the package's unit is known to start the agent again.
        guard let address, Sandbox.isInForce, driver.worker.restartReason != nil, await driver.node.record.isCurrent,
          savedAddress == address
        else { continue }
        controls.record("warning", subject: plan.node.text, cause: "the agent restarts with its new address \(address)")
        return Host.stopSelf()
      }
    }
  }

  func contribute(to sources: inout APISources) {
    guard driver.worker.restartReason == nil, let address: IPAddress = newAddress else { return }
    sources.warn(
      .configurationWarning, .node(plan.node.text),
      "this machine now has the address \(address) (correct cluster.members on another member, and run afloat apply there)"
    )
  }

  /// Nil while the machine has the member's configured address.
  private var newAddress: IPAddress? {
    guard place.board.configuration.cluster?.apply == true, controls.view.elector?.hostFaults.isEmpty != true,
      let link: ClusterLink.Settings = plan.link, !NetlinkConnection.ownAddresses().contains(link.address)
    else { return nil }
    let own: [IPAddress] = NetlinkConnection.ownNetworks(of: plan.cluster.interfaces[0]).map(\.address)
    return link.peers.compactMap { Host.source(toward: $0.address) }.first { own.contains($0) && !$0.isLinkLocal }
  }

  /// The next start reads this one.
  private var savedAddress: IPAddress? {
    (try? ConfigurationFiles.load(place.directory.file) { _ in plan.node })?.configuration.cluster?.members.first {
      $0.name == plan.node
    }?
    .address
  }
}

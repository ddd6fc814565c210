// Names the peers that are connected to a bind with the PROXY protocol, and that the configuration would refuse.

internal import Control
internal import Kernel
internal import Primitives
package import Settings

package enum SenderLook {
  package static func warnings(for configuration: Configuration) -> [String] {
    let listeners: [ListenerConfiguration] = configuration.listeners.filter { !$0.proxySenders.isEmpty }
    guard !listeners.isEmpty, let open = try? ConnectionTable.open(addresses: Set(NetlinkConnection.ownAddresses()))
    else { return [] }
    return listeners.flatMap { listener -> [String] in
      var listener: ListenerConfiguration = listener
      listener.addDefaultSenders(NetlinkConnection.ownNetworks().flatMap(\.value))
      return listener.proxySenders.compactMap { senders -> String? in
        let binds = Set(senders.binds.map { listener.bind[$0] })
        let peers: [IPAddress] = open.filter {
          let wildcard = Endpoint(address: $0.local.address.family == .v4 ? .anyV4 : .anyV6, port: $0.local.port)
          return binds.contains($0.local) || binds.contains(wildcard)
        }.map(\.remote.address)
        let admitted: [AddressPrefix] =
          senders.networks + configuration.addressLists.filter { senders.files.contains($0.path) }.flatMap(\.networks)
        let refused: [IPAddress] = Set(peers).filter { peer in !admitted.contains { $0.contains(peer) } }.sorted()
        guard !refused.isEmpty, let first = senders.binds.first else { return nil }
        return "listener \(listener.name): \(listener.bind[first]) has connections from "
          + "\(refused.map(\.description).shortList), which may not send a PROXY header (list your proxies in proxy_from)"
      }
    }
  }
}

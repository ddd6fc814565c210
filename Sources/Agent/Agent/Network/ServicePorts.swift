// A service's `ports` name no protocol, and its program may run only on the leader. So members tell each other where it listens.

package import AgentKit
package import Control
internal import Kernel
package import Primitives

package struct ServicePorts: Sendable {
  private var known: [Endpoint: Set<TransportPort>] = [:]

  package init() {}

  /// Nil until some member has listened there.
  package subscript(end: Endpoint) -> Set<TransportPort>? { known[end] }

  /// No member listens during a move, so a port then keeps its protocols.
  package mutating func note(open: Set<VIPPort>, among candidates: [VIPPort]) {
    let byEnd: [Endpoint: [VIPPort]] = Dictionary(grouping: candidates) {
      Endpoint(address: $0.address, port: $0.port.number)
    }
    known = known.filter { byEnd[$0.key] != nil }
    for (end, ports) in byEnd where !open.isDisjoint(with: ports) {
      known[end] = Set(open.intersection(ports).map(\.port))
    }
  }

  /// The services' ports at their VIPs, with both protocols.
  static func candidates(in plan: ClusterPlan) -> [VIPPort] {
    var all: [VIPPort] = []
    for vip in plan.cluster.vips {
      for number in plan.services.filter({ $0.vip == vip.name }).flatMap(\.ports) {
        for isUDP in [false, true] {
          all += vip.addresses.map { VIPPort(vip.name, $0.address, TransportPort(number, isUDP: isUDP)) }
        }
      }
    }
    return all
  }

  /// Blocks for a moment.
  static func readOpen(among candidates: [VIPPort]) -> [VIPPort] {
    guard !candidates.isEmpty else { return [] }
    let tcp: [Endpoint] = (try? ConnectionTable.listeners(isUDP: false)) ?? []
    let udp: [Endpoint] = (try? ConnectionTable.listeners(isUDP: true)) ?? []
    let open: [VIPPort] = candidates.filter { one in
      (one.port.isUDP ? udp : tcp).contains {
        $0.port == one.port.number && ($0.address == .anyV6 || $0.address.receives(at: one.address))
      }
    }
    return Array(open.prefix(VIPPort.maximumCount))
  }
}

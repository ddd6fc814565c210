// A service's `ports` name no protocol, and its program may run only on the leader. So members tell each other where it listens.

package import Control
package import Findings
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
  package static func candidates(in plan: CheckPlan) -> [VIPPort] {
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
}

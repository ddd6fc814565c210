// Reads the ports on which this host's programs listen. Each function blocks for a moment.

internal import AgentKit
internal import Control
internal import Grading
internal import Kernel
internal import Primitives

enum HostListeners {
  static func binds(for vips: [VIPConfiguration]) -> BindGrader.Binds {
    var binds: BindGrader.Binds = [:]
    for (isUDP, ports) in Dictionary(grouping: Set(vips.flatMap(\.requiredPorts)), by: \.isUDP) {
      let all: [Endpoint] = ConnectionTable.listenersByFamily(isUDP: isUDP)
      for port in ports { binds[port] = Set(all.filter { $0.port == port.number }.map(\.address)) }
    }
    return binds
  }

  static func open(among candidates: [VIPPort]) -> [VIPPort] {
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

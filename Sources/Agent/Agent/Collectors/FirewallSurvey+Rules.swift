// Evaluates this host's firewall rules for the packets that the checks ask about.

internal import AgentKit
internal import Control
package import FirewallRules
package import Grading
internal import Primitives

extension FirewallSurvey {
  /// The replies to probes arrive at such a port.
  private static let ephemeralPort: UInt16 = 50_000

  package init(_ firewall: Firewall, _ question: Question) {
    self.init(question)
    for target in question.targets {
      let number: UInt16 = target.port.port.number
      let transports: [FirewallPacket.Transport] =
        (target.port.port.isUDP ? [] : [.tcp(port: number)])
        + (target.port.port.isUDP || target.mayBeUDP ? [.udp(port: number)] : [])
      var packets: [FirewallPacket] = target.interfaces.flatMap { interface in
        transports.map {
          FirewallPacket(
            hook: .input, interface: interface, source: nil, destination: target.destination, transport: $0)
        }
      }
      guard !packets.isEmpty, !packets.contains(where: firewall.mayTranslate) else { continue }
      for client in question.clients where client.port == target.port {
        let passes: Bool = target.interfaces.contains {
          firewall.fate(
            of: FirewallPacket(
              hook: .input, interface: $0, source: client.source, destination: target.destination,
              transport: .tcp(port: number))
          ).mayPass
        }
        if !passes { droppedClients.insert(client) }
      }
      if packets.flatMap(\.samples).contains(where: { firewall.fate(of: $0).mayPass }) {
        admitted.insert(target.port)
        if !packets.contains(where: firewall.surelyAdmits) { unknown.insert(target.port) }
      } else if !packets.contains(where: { firewall.fate(of: $0).mayPass }) {
        droppingRules[target.port] = firewall.rule(against: packets[0])
        for index in packets.indices { packets[index].isEstablished = true }
        drops[target.port] = !packets.contains { firewall.fate(of: $0).mayPass }
      }
    }
    for (number, targets) in Dictionary(grouping: question.targets, by: \.port.port.number) {
      noteProbes(of: number, at: targets, firewall)
    }
    if let isolation: Isolation = question.isolation { closedVIPs = Self.closedVIPs(in: isolation, firewall) }
  }

  /// A firewall that admits open connections is in order but for the heartbeats, and probably still serves or forwards.
  private static func closedVIPs(in isolation: Isolation, _ firewall: Firewall) -> Set<String> {
    for sender in isolation.senders {
      for end in isolation.destinations where end.address.family == sender.family {
        let heartbeat: FirewallPacket = FirewallPacket(
          hook: .input, interface: isolation.interface, source: sender, destination: end.address,
          transport: .udp(port: end.port))
        if firewall.fate(of: heartbeat).mayPass { return [] }
      }
    }
    let closed: [Isolation.Entrance] = isolation.entrances.filter { entrance in
      var packet: FirewallPacket = FirewallPacket(
        hook: .input, interface: entrance.interface, source: nil, destination: entrance.address,
        transport: .tcp(port: ephemeralPort))
      packet.isEstablished = true
      return !packet.samples.contains { firewall.fate(of: $0).mayPass }
    }
    return Set(closed.map(\.vip))
  }

  private mutating func noteProbes(of port: UInt16, at targets: [Target], _ firewall: Firewall) {
    let (vips, isAdmitted): ([IPAddress], Bool) = (
      targets.map(\.destination), surelyAdmits(targets.map(\.port))
    )
    let (interface, own): (String, [IPAddress]) = (question.interface, question.own)
    func mayDrop(_ hook: FirewallPacket.Hook, _ sources: [IPAddress], _ ends: [IPAddress], isReply: Bool = false)
      -> Bool
    {
      sources.contains { source in
        ends.filter { $0.family == source.family }.contains { end in
          var packet: FirewallPacket = FirewallPacket(
            hook: hook, interface: interface, source: source, destination: end,
            transport: .tcp(port: isReply ? Self.ephemeralPort : port))
          packet.isEstablished = isReply
          return !firewall.fate(of: packet).drops.isEmpty
        }
      }
    }
    for (peer, address) in question.peers {
      if isAdmitted, mayDrop(.input, [address], own + vips) { unsurePorts.insert(port) }
      if mayDrop(.output, own, [address] + vips) || mayDrop(.input, [address] + vips, own, isReply: true) {
        unaskablePorts[peer, default: []].insert(port)
      }
    }
  }
}

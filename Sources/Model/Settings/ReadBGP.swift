// `bgp:` – the host's routing daemon, and the VIPs that it announces.

import Control
import Primitives

extension Reader {
  static let maximumBGPSessions = 16
  /// The size of `sun_path`, without its final zero.
  private static let longestSocketPath = 107

  func bgp(_ field: Field) -> BGPConfiguration? {
    let daemons: KeyValuePairs<String, BGPConfiguration.Daemon> = ["bird": .bird, "frr": .frr]
    guard let fields = self.fields(field, Keys(["daemon", "sessions", "socket"]), shape: "{daemon: bird}"),
      let daemon = required(fields, "daemon", "bird or frr", { choice($0, daemons) })
    else { return nil }
    var bgp = BGPConfiguration(daemon: daemon)
    if let sessions = fields["sessions"] { bgp.sessions = bgpSessions(sessions, daemon) }
    if let socket = fields["socket"] {
      bgp.socket = absolutePath(socket, example: daemon == .bird ? "/run/bird/bird.ctl" : "/run/frr/bgpd.vty")
      if bgp.socket?.utf8.count ?? 0 > Self.longestSocketPath {
        add(socket.position, "\(socket.path) is too long for a socket", "use at most \(Self.longestSocketPath) bytes")
      }
    }
    return bgp
  }

  private func bgpSessions(_ field: Field, _ daemon: BGPConfiguration.Daemon) -> [String] {
    let (noun, example) = daemon == .bird ? ("a protocol's name", "leaf1") : ("a neighbour", "192.0.2.1")
    guard let items = list(field, item: example) else { return [] }
    if !(1...Self.maximumBGPSessions).contains(items.count) {
      add(
        field.position, "\(field.path) has \(items.count) entries",
        "list from 1 to \(Self.maximumBGPSessions), or remove the key to use all sessions")
    }
    var names: [String] = []
    for item in items {
      guard let text = item.text, (1...64).contains(text.count),
        text.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "_-.:".contains($0)) })
      else {
        wrongType(item, noun, example: example)
        continue
      }
      let name = daemon == .frr ? IPAddress(text)?.description ?? text : text
      if names.contains(name) { add(item.position, "\(field.path): \(name) is listed twice", "keep one") }
      names.append(name)
    }
    return names
  }

  /// Comes after all sections are read. `field` is `vips`.
  func checkBGP(_ field: Field?, _ configuration: inout Configuration, hasSection: Bool) {
    let announced = configuration.vips.indices.filter { configuration.vips[$0].announcement == .bgp }
    if hasSection, announced.isEmpty { remarks.append("the `bgp` section has no effect (give a VIP `reach: bgp`)") }
    guard let field, case .mapping(let pairs) = field.value.content, let cluster = configuration.cluster else { return }
    for index in announced {
      let name = configuration.vips[index].name
      let position = pairs.first { $0.key == name }?.value.position ?? field.position
      func refuse(_ message: String, _ remedy: String) { add(position, "vips.\(name).reach: \(message)", remedy) }
      configuration.vips[index].bgp = configuration.bgp?.daemon
      if !hasSection {
        refuse("the file names no routing daemon", "add a section such as `bgp: {daemon: bird}`")
      } else if cluster.adopt != nil {
        refuse("a BGP VIP cannot be adopted from keepalived", "remove cluster.adopt, and stop keepalived yourself")
      } else if configuration.vips[index].addresses.contains(where: { $0.address.isLinkLocal }) {
        refuse("routers do not forward to a link-local address", "choose another address")
      } else if configuration.vips[index].interface == RouteFuse.device {
        refuse("\(RouteFuse.device) carries only the routes", "remove `interface`")
      }
    }
    if !announced.isEmpty, cluster.members.count > 1, cluster.transport == .multicast {
      remarks.append("multicast heartbeats do not cross routers (with BGP, set `cluster.transport: unicast`)")
    }
  }
}

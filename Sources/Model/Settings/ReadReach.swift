// `reach:` of a VIP, and the combinations that a cloud cannot deliver.

import Control
import Primitives

extension Reader {
  static let maximumCloudVIPs = 32
  static let maximumRouteTables = 16
  private typealias Objection = (message: String, remedy: String)

  /// Nil for `arp` and `bgp`.
  func reach(_ field: Field) -> VIPReach? {
    let shapes = ["{route_tables: [ID]}", "{probe: PORT}", "{program: PATH}"]
    guard case .mapping(let pairs) = field.value.content else {
      if field.text == "arp" || field.text == "bgp" { return nil }
      return choice(
        field, ["public_ip": VIPReach.publicIP, "private_ip": .privateIP], besides: ["arp", "bgp"] + shapes)
    }
    guard let fields = self.fields(field, Keys(["route_tables", "probe", "program"]), shape: "{probe: 59999}") else {
      return nil
    }
    if pairs.count != 1 {
      add(field.position, "\(field.path) must have exactly one key", "choose from \(shapes.joined(separator: ", "))")
    }
    if let port = fields["probe"] { return integer(port, 1...65_535).map { .probe(UInt16($0)) } }
    if let path = fields["program"] {
      return absolutePath(path, example: "/usr/local/bin/move-vip").map { .program($0) }
    }
    return fields["route_tables"].flatMap(routeTables)
  }

  private func routeTables(_ field: Field) -> VIPReach? {
    let example = "rtb-0a1b2c3d"
    guard let items = list(field, item: example) else { return nil }
    if !(1...Self.maximumRouteTables).contains(items.count) {
      add(
        field.position, "\(field.path) has \(items.count) entries", "it must have from 1 to \(Self.maximumRouteTables)")
    }
    var ids: [String] = []
    for item in items {
      guard let id = item.text, id.hasPrefix("rtb-"), (5...64).contains(id.count),
        id.dropFirst(4).allSatisfy({ $0.isASCII && ($0.isLowercase || $0.isNumber) })
      else {
        wrongType(item, "the id of a route table", example: example)
        continue
      }
      if ids.contains(id) { add(item.position, "\(field.path): \(id) is listed twice", "keep one") }
      ids.append(id)
    }
    return .routeTables(ids)
  }

  /// Comes after all sections are read. `field` is `vips`.
  func checkReach(_ field: Field, _ configuration: Configuration, hasCloud: Bool) {
    let vips = configuration.vips.with(.cloud)
    guard case .mapping(let pairs) = field.value.content, let cluster = configuration.cluster else { return }
    for (index, vip) in vips.enumerated() {
      let objection: Objection? =
        if index == Self.maximumCloudVIPs {
          ("the file has \(vips.count) VIPs in a cloud", "at most \(Self.maximumCloudVIPs) are supported")
        } else if cluster.adopt != nil {
          ("a cloud's VIP cannot be adopted from keepalived", "remove cluster.adopt, and stop keepalived yourself")
        } else if vip.reach?.needsProvider == true, !hasCloud {
          ("the file names no provider", "add a section such as `cloud: {provider: aws, region: eu-central-1}`")
        } else if let port = vip.reach?.probePort {
          Self.owner(of: port, vips[..<index], configuration).map {
            ("\($0) uses port \(port) too", "choose a free port")
          }
        } else if Self.failsBackUnserved(vip, configuration) {
          (
            "with quorum, a failback would interrupt the clients without checking the cloud's API first",
            "remove `failback`, and use afloat move"
          )
        } else {
          Self.objectionOfProvider(to: vip, after: vips[..<index], configuration)
        }
      guard let objection else { continue }
      let position = pairs.first { $0.key == vip.name }?.value.position ?? field.position
      add(position, "vips.\(vip.name).reach: \(objection.message)", objection.remedy)
    }
    for vip in configuration.vips where hasCloud && vips.isEmpty && vip.announcement == .arp {
      remarks.append(
        "VIP \(vip.name) has no `reach`, so the `cloud` section does not move it (add `reach: public_ip`, for instance)"
      )
    }
    guard !vips.isEmpty, cluster.members.count > 1 else { return }
    if cluster.transport == .multicast {
      remarks.append("most clouds do not deliver multicast (set `cluster.transport: unicast`)")
    }
    if cluster.heartbeat < Profile.vm.heartbeat {
      remarks.append("a short pause of a virtual machine would move the cloud's VIPs (set `cluster.profile: vm`)")
    }
  }

  private static func failsBackUnserved(_ vip: VIPConfiguration, _ file: Configuration) -> Bool {
    vip.servers != .standbys && (file.services.first { $0.vip == vip.name }?.failback ?? vip.failback) != .never
  }

  private static func owner(of port: UInt16, _ earlier: ArraySlice<VIPConfiguration>, _ file: Configuration) -> String?
  {
    if let vip = earlier.first(where: { $0.reach?.probePort == port }) { return "VIP \(vip.name)" }
    if let listener = file.listeners.first(where: { $0.bind.contains { $0.port == port } }) {
      return "listener \(listener.name)"
    }
    if let service = file.services.first(where: { $0.ports.contains(port) }) { return "service \(service.name)" }
    if file.api.listen.contains(where: { $0.endpoints(own: [.anyV4]).contains { $0.port == port } }) {
      return "the API"
    }
    return port == file.cluster?.group.port || port == file.cluster?.zonePort ? "the cluster" : nil
  }

  private static func objectionOfProvider(
    to vip: VIPConfiguration, after earlier: ArraySlice<VIPConfiguration>, _ file: Configuration
  ) -> Objection? {
    guard let reach = vip.reach, reach.needsProvider, let provider = file.cloud?.provider else { return nil }
    if reach != .publicIP, provider != .aws {
      return ("\(reach.kind) works on AWS only", "use public_ip, or {program: PATH}")
    }
    let isTranslated = vip.isTranslated(by: file.cloud)
    if vip.has(.v6), isTranslated || reach == .privateIP {
      return (
        "\(reach.kind) moves no IPv6 address on \(provider)",
        "give the IPv6 address a VIP of its own, with another `reach`"
      )
    }
    guard isTranslated else { return nil }
    if vip.addresses.count > 1 || earlier.contains(where: { $0.reach == .publicIP }) {
      return ("a machine on \(provider) can have only one such address", "keep one public_ip VIP, with one address")
    }
    let cause = "\(provider) translates this address to the machine's own"
    if vip.servers == .leaseHolder {
      let other = provider == .aws ? "use private_ip or route_tables" : "put a listener in front of the service's pool"
      return ("\(cause), so Afloat cannot fence it for a quorum or a service", other)
    }
    if vip.requires.contains(where: \.strict) {
      return ("\(cause), so a strict requirement cannot withdraw it", "remove `strict`, or use another `reach`")
    }
    return file.listeners.first { $0.bind.contains { $0.address == vip.addresses[0].address } }.map {
      ("\(cause), so listener \($0.name) would get no clients", "bind the listener to all addresses, as in \"*:80\"")
    }
  }
}

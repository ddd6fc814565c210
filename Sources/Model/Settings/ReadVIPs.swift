// `vips:` – the addresses that float, and who should hold them when.

import Control
import Primitives

extension Reader {
  static let maximumVIPs = 256
  static let maximumAddressesPerVIP = 16
  private static let longestLabel: Int = 15
  private static let vipKeys = Keys(
    [
      "addresses", "interface", "prefer", "failback", "requires", "announce", "on_change", "quorum", "lease", "reach",
      "serve", "group", "routes",
    ],
    notYet: ["fence", "protocol", "vrid", "priority"])

  func vips(_ field: Field, _ cluster: Configuration.Cluster?, _ references: References) -> [VIPConfiguration] {
    let shape = "web: {addresses: [192.0.2.100/24]}"
    guard let entries = named(field, "VIP", maximum: Self.maximumVIPs, shape: shape) else { return [] }
    var owners: [IPAddress: String] = [:]
    return entries.compactMap { (name, entry) -> VIPConfiguration? in
      guard let fields = self.fields(entry, Self.vipKeys, shape: "{addresses: [192.0.2.100/24]}") else { return nil }
      let interface = fields["interface"].flatMap { self.interface($0) } ?? cluster?.interfaces.first
      let addresses = required(fields, "addresses", "for instance [192.0.2.100/24]") {
        vipAddresses($0, name, interface, &owners, references)
      }
      let prefer = fields["prefer"].flatMap { self.prefer($0, references) }
      let failback = self.failback(fields["failback"])
      let requires = self.requires(fields["requires"], references)
      let announce = duration(fields["announce"], .seconds(1) ... .seconds(3600), example: "60s") ?? .seconds(60)
      let hook: (path: String, options: HookOptions)? = fields["on_change"].flatMap(self.hook)
      let leader = references.followed[name]
      let lease = leader.map { followersLease($0, fields) } ?? self.lease(fields, cluster)
      let reach = fields["reach"].flatMap { self.reach($0) }
      let servesAll = choice(fields["serve"], ["holder": false, "all": true]) ?? false
      let group: String? = self.name(fields["group"], "group")
      let routes: [VIPRoute] = vipRoutes(fields["routes"], interface: interface)
      guard let addresses, let cluster else { return nil }
      var vip = VIPConfiguration(
        name: name, addresses: addresses, interface: interface ?? cluster.interfaces[0], prefer: prefer,
        failback: failback,
        requires: requires, announce: announce, onChange: hook?.path, lease: lease)
      vip.hook = hook?.options ?? vip.hook
      let items: [Field] = fields["addresses"].flatMap { list($0, item: "192.0.2.100/24") } ?? []
      let labels: [String] = items.map { $0["label"]?.text ?? "" }
      if labels.contains(where: { !$0.isEmpty }) { vip.labels = labels }
      (vip.reach, vip.group, vip.routes) = (reach, group, routes)
      if servesAll {
        // `checkSteering` fills in the rest.
        vip.steering = VIPSteering()
        vip.steering?.servesAll = true
      }
      // `checkBGP` fills in the file's daemon.
      if fields["reach"]?.text == "bgp" { vip.bgp = .bird }
      // A shorter prefix could make the VIP the source address of a standby's own traffic.
      if vip.announcement != .arp {
        vip.addresses = addresses.compactMap { AddressPrefix(address: $0.address, length: $0.address.bitCount) }
      }
      return vip
    }
  }

  private func vipAddresses(
    _ field: Field, _ name: String, _ interface: String?, _ owners: inout [IPAddress: String], _ references: References
  ) -> [AddressPrefix]? {
    guard let items = list(field, item: "192.0.2.100/24") else { return nil }
    guard (1...Self.maximumAddressesPerVIP).contains(items.count) else {
      add(
        field.position, "\(field.path) has \(items.count) addresses",
        "it must have from 1 to \(Self.maximumAddressesPerVIP)")
      return nil
    }
    var prefixes: [AddressPrefix] = []
    for item in items {
      guard let prefix = labelledAddress(item, interface) else { continue }
      let address = prefix.address
      if let owner = owners[address] {
        let place = owner == name ? "listed twice" : "an address of VIP \"\(owner)\" too"
        add(item.position, "\(item.path): \(address) is \(place)", "list each address once, in one VIP only")
      }
      owners[address] = name
      if let member = references.memberAddresses[address] {
        add(
          item.position, "\(item.path): \(address) is the address of member \(member)",
          "a VIP needs an address of its own")
      }
      prefixes.append(prefix)
    }
    return prefixes.count == items.count ? prefixes : nil
  }

  private func hook(_ field: Field) -> (path: String, options: HookOptions)? {
    let example: String = "/usr/local/bin/vip-changed"
    guard case .mapping = field.value.content else {
      return absolutePath(field, example: example).map { ($0, HookOptions()) }
    }
    guard
      let fields: Fields = self.fields(
        field, Keys(["run", "events", "timeout", "sandbox"]), shape: "{run: \(example)}")
    else { return nil }
    var options: HookOptions = HookOptions()
    options.hasStates = choice(fields["events"], ["moves": false, "states": true]) ?? false
    options.sandbox = flag(fields["sandbox"]) ?? true
    if let limit: Field = fields["timeout"] {
      options.timeout =
        limit.text == "none" ? nil : duration(limit, .seconds(1) ... .seconds(24 * 3600), example: "30s")
    }
    return required(fields, "run", "for instance \(example)") { absolutePath($0, example: example) }.map {
      ($0, options)
    }
  }

  /// An address, or `{address: …, label: …}`.
  private func labelledAddress(_ field: Field, _ interface: String?) -> AddressPrefix? {
    guard case .mapping = field.value.content else { return vipAddress(field, interface) }
    guard
      let fields: Fields = self.fields(
        field, Keys(["address", "label"]), shape: "{address: 192.0.2.100/24, label: \"eth0:1\"}"),
      let prefix: AddressPrefix = required(
        fields, "address", "for instance 192.0.2.100/24", { vipAddress($0, interface) })
    else { return nil }
    guard let label: Field = fields["label"], let bytes = text(label, "a label", example: "\"eth0:1\"")?.utf8 else {
      return prefix
    }
    if prefix.address.family == .v6 {
      add(label.keyPosition, "\(label.path): Linux has no labels for IPv6 addresses", "remove the label")
    } else if bytes.count > Self.longestLabel || !bytes.allSatisfy({ (33...126).contains($0) }) {
      wrongType(label, "at most \(Self.longestLabel) ASCII characters without spaces", example: "\"eth0:1\"")
    }
    return prefix
  }

  private func vipAddress(_ field: Field, _ interface: String?) -> AddressPrefix? {
    guard let text = field.text, let prefix = AddressPrefix(text) else {
      if let bare = field.text.flatMap({ IPAddress($0) }) {
        let own = interface.flatMap { name in
          networks(name).first { $0.contains(bare) }.map {
            "\(name) has \($0) on this node: write \(bare)/\($0.length)"
          }
        }
        add(
          field.position, "\(field.path): \(bare) has no prefix length",
          own ?? "for instance \(bare)/\(bare.family == .v4 ? 24 : 64)")
      } else {
        wrongType(field, "an address with its prefix length", example: "192.0.2.100/24")
      }
      return nil
    }
    guard let what = fault(of: prefix) else { return prefix }
    let example = prefix.address.family == .v4 ? "192.0.2.100/24" : "2001:db8::100/64"
    add(field.position, "\(field.path): \(prefix) is \(what)", "write a host's address, for instance \(example)")
    return nil
  }

  /// Why a prefix cannot be put on an interface.
  private func fault(of prefix: AddressPrefix) -> String? {
    let address = prefix.address
    guard address.isHost, !address.isLoopback, prefix.length > 0 else { return "not usable as a VIP" }
    // Point-to-point prefixes (RFC 3021, RFC 6164) have neither.
    guard prefix.length < address.bitCount - 1 else { return nil }
    if prefix.isNetwork { return "the address of the network itself" }
    return prefix.isBroadcast ? "a broadcast address" : nil
  }

  /// `holds`: what a witness never does.
  func prefer(_ field: Field, _ references: References, holds: String = "holds a VIP") -> [NodeName]? {
    if field.text == "spread" { return nil }
    guard case .sequence = field.value.content, let items = list(field, item: "n1, n2") else {
      add(
        field.position, "\(field.path) must be `spread` or a list of members, not \(field.value.kind)",
        "for instance [n1, n2]")
      return nil
    }
    var nodes: [NodeName] = []
    for item in items {
      guard let text = self.name(item, "member"), let node = NodeName(text) else { continue }
      if references.members[text] == nil {
        if !references.members.isEmpty {
          add(item.position, "\(field.path): \"\(text)\" is not a member", nearestMember(text, references))
        }
      } else if references.witnesses.contains(text) {
        add(
          item.position, "\(field.path): \(text) is a witness, which never \(holds)",
          "remove it here, or change its role")
      } else if nodes.contains(node) {
        add(item.position, "\(field.path): \(text) is listed twice", "keep one")
      }
      nodes.append(node)
    }
    if items.isEmpty {
      add(field.position, "\(field.path) is empty", "list at least one member, or write `prefer: spread`")
    }
    return nodes
  }

  func failback(_ field: Field?) -> Failback {
    guard let field else { return .never }
    switch field.text {
    case "never": return .never
    case "at_once": return .atOnce
    case let text?:
      if let span = Quantities.duration(text), span <= .seconds(7 * 24 * 3600) {
        return span == .zero ? .atOnce : .after(span)
      }
    default: break
    }
    add(
      field.position, "\(field.path) cannot be \(field.value.kind)",
      "choose never, at_once, or a duration such as 5m, up to 168h")
    return .never
  }
}

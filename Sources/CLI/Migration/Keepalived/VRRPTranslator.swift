// VRRP instances become VIPs, and their nodes a cluster. Each file describes one node, so the files of the peers add
// addresses and priorities.

import Primitives

struct VRRPTranslator {
  /// Afloat's limit for a VIP.
  private static let maximumAddresses = 16
  /// Afloat's limit for a group.
  private static let maximumVIPs: Int = 16

  /// The top-level blocks of each file.
  let nodes: [[Directive]]
  let replacesHAProxy: Bool
  let draft: Draft

  private typealias Address = (prefix: AddressPrefix, interface: String, label: String?)

  func translate() {
    for node in nodes { node.take("global_defs") }
    let instances = nodes.flatMap { $0.all("vrrp_instance") }
    for instance in instances where addresses(of: instance).isEmpty {
      instance.noteBlock(
        .incomplete, "This instance is left out, because it has no valid address in virtual_ipaddress.")
    }
    guard let first = instances.first(where: { !addresses(of: $0).isEmpty }) else { return }
    let (members, owners) = members(noting: first)
    let isUnicast = instances.contains { !$0.children.all("unicast_peer").isEmpty }
    draft.cluster = Mapping([
      "name": .text("vrrp-\(Int(first.children.take("virtual_router_id")?[1] ?? "") ?? 0)"),
      "interface": .text(interface(of: first)), "key": "file:cluster.key", "transport": isUnicast ? "unicast" : nil,
      "members": members.value, "apply": "yes",
    ])
    addAdoption(noting: first)
    draft.others["alerts"] = MailAlerts(nodes: nodes).translate()
    var placed: Set<IPAddress> = []
    for node in nodes {
      for (head, group) in groups(in: node) {
        let new = group.flatMap(addresses).filter { placed.insert($0.prefix.address).inserted }
        if new.isEmpty {
          ignorePreferences(of: group)
          for block in head === group[0] ? group : [head] + group { compare(block) }
        } else {
          addVIPs(
            head, group, new, in: node, order: order(group[0], members.entries.map(\.key), owners), owners: owners)
        }
      }
    }
    for block in nodes.dropFirst().joined() where block[0].isOne(of: "vrrp_script vrrp_track_process") {
      compare(block)
    }
    compareScriptUsers()
  }

  private func compareScriptUsers() {
    let lines: [Directive?] = nodes.map { $0.inside("global_defs").all("script_user").last }
    let accounts: [[String]] = lines.map { line in line.flatMap { $0[1] == "root" ? nil : $0.words(from: 1) } ?? [] }
    let hasScripts: Bool = nodes.joined().contains {
      $0[0] == "vrrp_script" || $0.children.contains { $0[0].hasPrefix("notify") }
    }
    guard hasScripts, Set(accounts).count > 1 else { return }
    for line in lines.compactMap(\.self) {
      line.note(
        .incomplete,
        "The files name different users for scripts, and the first file's applies to all members. Make the files agree, and import again."
      )
    }
  }

  private func ignorePreferences(of group: [Directive]) {
    for line in group.dropFirst().flatMap(\.children) where line[0].isOne(of: "state priority nopreempt preempt_delay")
    {
      line.note(
        .needless, "This line is ignored: the sync group's first instance sets the node preference for the whole group."
      )
    }
  }

  private var hasDirectListeners: Bool { draft.listeners.entries.contains { $0.value.mapping?["mode"] == "direct" } }

  private func addAdoption(noting instance: Directive) {
    if hasDirectListeners {
      instance.note(
        .incomplete,
        "Direct listeners rule out `afloat adopt`, so a starting agent takes the VIPs. Stop keepalived first: "
          + "see \"Replace IPVS\" in docs/reference/direct.md.")
      return
    }
    draft.cluster["adopt"] = "keepalived"
    draft.cluster.comment =
      "keepalived keeps the VIPs until you run `afloat adopt keepalived`. Without keepalived, remove `adopt` below."
  }

  /// The blocks whose settings the import has used in place of this one's.
  private func counterparts(of block: Directive) -> [Directive] {
    let others: [Directive] = nodes.joined().filter { $0[0] == block[0] }.prefix { $0 !== block }.map(\.self)
    guard block[0] == "vrrp_instance" else {
      let namesakes: [Directive] = others.filter { $0[1] == block[1] }
      return namesakes.isEmpty ? others : [namesakes[0]]
    }
    let own: Set<IPAddress> = Set(addresses(of: block).map(\.prefix.address))
    return others.first { !own.isDisjoint(with: addresses(of: $0).map(\.prefix.address)) }.map { [$0] } ?? []
  }

  /// All members share one file, so a peer's block counts only where it repeats the first node's.
  private func compare(_ block: Directive) {
    let counterparts: [Directive] = counterparts(of: block)
    let known: [[String]] = counterparts.flatMap(\.children).map(\.content)
    if counterparts.count == 1 {
      let lacking: [String] = counterparts[0].children.map { $0[0] }.filter { keyword in
        (keyword.hasPrefix("track_") || keyword.hasPrefix("notify") || keyword.isOne(of: "user virtual_routes"))
          && block.children.all(keyword).isEmpty
      }
      let labels: [Set<String>] = [block, counterparts[0]].map { Set(addresses(of: $0).compactMap(\.label)) }
      for keyword in lacking.distinct + (labels[0] == labels[1] ? [] : ["label"]) {
        block.note(
          .incomplete,
          "This block differs in `\(keyword)` from the first keepalived.conf, whose settings apply to all members. "
            + "Make the files agree, and import again.")
      }
    }
    for line in block.take().children {
      if known.contains(line.content) {
        line.takeBlock()
      } else if !line.isTaken || line[0] == "interface" {
        line.noteBlock(
          .incomplete,
          "This line is ignored: it differs from the first keepalived.conf, whose settings apply to all members. "
            + "If this node needs it, edit the node's Afloat configuration.")
      }
    }
  }

  /// Sync groups, and each other instance alone.
  private func groups(in node: [Directive]) -> [(head: Directive, instances: [Directive])] {
    var single = node.all("vrrp_instance").filter { !addresses(of: $0).isEmpty }
    var groups: [(head: Directive, instances: [Directive])] = []
    for group in node.all("vrrp_sync_group") {
      let names = group.children.inside("group").flatMap { $0.take().words }
      let instances = single.filter { names.contains($0[1]) }
      single.removeAll { names.contains($0[1]) }
      if instances.isEmpty {
        group.noteBlock(.incomplete, "This group is left out, because none of its instances could be imported.")
      } else {
        groups.append((group, instances))
      }
    }
    return groups + single.map { ($0, [$0]) }
  }

  private func interface(of instance: Directive) -> String {
    if let name = instance.children.take("interface")?[1], name.isMade(of: "._-"), name.count <= 15 { return name }
    instance.note(
      .incomplete, "The instance names no usable interface, so eth0 is used. Correct `interface` in the imported file.")
    return "eth0"
  }

  private func addresses(of instance: Directive) -> [Address] {
    ["virtual_ipaddress", "virtual_ipaddress_excluded"].flatMap(instance.children.inside).compactMap { line in
      guard let prefix = line.take()[0].addressPrefix, prefix.address.isHost, !prefix.address.isLoopback else {
        line.note(.incomplete, "This is not a valid VIP address, so it is left out.")
        return nil
      }
      let device = line.words.value(after: "dev")
      let label: String? = line.words.value(after: "label").flatMap {
        prefix.address.family == .v4 && $0.isMade(of: ":._-") && $0.count <= 15 ? $0 : nil
      }
      if line.words.count > 1 + 2 * [device, label].count(where: { $0 != nil }) {
        line.note(
          .changed, "Only the address, `dev` and `label` are imported. The other options on this line are ignored.")
      }
      return (prefix, device ?? interface(of: instance), label)
    }
  }

  /// `owners` has the member of each file.
  private func members(noting first: Directive) -> (members: Mapping, owners: [String?]) {
    let link = interface(of: first)
    var peers: [IPAddress] = []
    let sources = nodes.map { node -> IPAddress? in
      let lines = node.all("vrrp_instance").filter { $0.children.all("interface").last?[1] ?? link == link }.flatMap(
        \.children)
      peers += lines.inside("unicast_peer").compactMap { IPAddress($0.take()[0]) }
      return (lines.take("unicast_src_ip") ?? lines.take("mcast_src_ip")).flatMap { IPAddress($0[1]) }
    }
    let named = (sources.compactMap { $0 } + peers).distinct
    var list = draft.surroundings.members
    if list.isEmpty {
      var addresses = named.filter { $0.family == named[0].family && !$0.isLinkLocal }
      let examples = (addresses.first?.family == .v6 ? ["2001:db8::1", "2001:db8::2"] : ["192.0.2.1", "192.0.2.2"])
      addresses =
        examples.compactMap { IPAddress($0) }.filter { !addresses.contains($0) }.prefix(max(0, 2 - addresses.count))
        + addresses
      list = addresses.enumerated().map { .init(name: "node\($0 + 1)", address: $1) }
      first.note(
        .incomplete,
        "The entries in `cluster.members` are placeholders. Import again with --member HOSTNAME=ADDRESS "
          + "for each node, starting with the node that this file comes from.")
    } else if let stranger = named.first(where: {
      !list.map(\.address).contains($0) && $0.family == list[0].address.family
    }) {
      first.note(
        .incomplete,
        "The keepalived configuration mentions \(stranger), but no --member has that address. "
          + "Import again with a --member for that node.")
    }
    var members = Mapping()
    for member in list { members[member.name] = .text(member.address.description) }
    let owners = sources.enumerated().map { index, source in
      (list.first { $0.address == source } ?? list[at: index])?.name
    }
    return (members, owners)
  }

  /// `prefer` and `failback`. A node without a file ranks below a MASTER, and otherwise has the default priority.
  private func order(_ instance: Directive, _ members: [String], _ owners: [String?]) -> Mapping {
    let address = addresses(of: instance)[0].prefix.address
    var twins: [String: [Directive]] = [:]
    for (node, owner) in zip(nodes, owners) {
      guard let owner else { continue }
      twins[owner] =
        node.all("vrrp_instance").first { addresses(of: $0).contains { $0.prefix.address == address } }?.children
    }
    let hasMaster = twins.values.map { $0.take("state")?[1].uppercased() }.contains("MASTER")
    let priorities = twins.mapValues { Double(Int($0.take("priority")?[1] ?? "") ?? 100) }
    let assumed = hasMaster ? 0 : 100.5
    if !hasMaster, twins.count < members.count {
      instance.note(
        .changed,
        "The order of nodes in the VIP's `prefer` list is a guess, because some nodes' priorities are unknown. "
          + "Import the other nodes' keepalived.conf files too.")
    }
    let ranked = members.sorted { priorities[$0] ?? assumed > priorities[$1] ?? assumed }
    var lines: [Directive] = twins[ranked[0]] ?? instance.children
    if lines.all("state").last?[1] == "MASTER" {
      for line in lines.all("nopreempt") + lines.all("preempt_delay") {
        line.note(
          .needless,
          "With `state MASTER`, keepalived ignored this line too. To get its effect, set the VIP's `failback`.")
        lines.removeAll { $0 === line }
      }
    }
    lines.take("preempt")
    var failback = lines.take("preempt_delay").flatMap { $0.duration($0[1], 0...1_000_000) } ?? "at_once"
    if lines.take("nopreempt") != nil || twins.count > 1 && Set(priorities.values).count == 1 { failback = "never" }
    return Mapping(["prefer": .list(ranked.map(YAML.text)), "failback": failback])
  }

  /// A group gets the name of its first VIP, which is unique. Nil if these VIPs cannot form a group.
  private func nameGroup(_ head: Directive, count: Int) -> String? {
    let split: String = "This block becomes several VIPs, because a VIP has one interface and at most 16 addresses. "
    guard !hasDirectListeners, count <= Self.maximumVIPs else {
      head.note(
        .changed,
        split + "A `group` has at most 16 VIPs and no direct listeners, so they may end up on different members.")
      return nil
    }
    head.note(.changed, split + "They form a `group`, and move together.")
    var names: Mapping = draft.vips
    return names.add(head[1], .text(""))
  }

  /// For each part of a group: the routes through its interface or its subnet. The first part gets the rest.
  private func routes(of group: [Directive], parts: [[Address]]) -> [[YAML]] {
    var routes: [[YAML]] = parts.map { _ in [] }
    for route in group.flatMap({ $0.children.inside("virtual_routes") }).compactMap(VirtualRoute.init) {
      let index: Int =
        parts.firstIndex { $0[0].interface == route.interface }
        ?? parts.firstIndex { $0.contains { route.gateway.map($0.prefix.contains) == true } } ?? 0
      if routes[index].count < VirtualRoute.maximumCount {
        routes[index].append(route.entry)
      } else {
        route.line.note(.incomplete, "This route is left out, because a VIP has at most \(VirtualRoute.maximumCount).")
      }
    }
    return routes
  }

  private func addVIPs(
    _ head: Directive, _ group: [Directive], _ addresses: [Address], in node: [Directive], order: Mapping,
    owners: [String?]
  ) {
    let blocks = (head === group[0] ? group : [head] + group).map { $0.take() }
    ignorePreferences(of: group)
    let interfaces = addresses.map(\.interface).distinct
    let parts = interfaces.flatMap { name in addresses.filter { $0.interface == name }.chunks(of: Self.maximumAddresses)
    }
    let groupName: String? = parts.count > 1 ? nameGroup(head, count: parts.count) : nil
    let tracking = Tracking(node: node, blocks: blocks, replacesHAProxy: replacesHAProxy, draft: draft)
    let notify: NotifyScripts = NotifyScripts(
      tracking: tracking, peers: zip(owners, nodes).compactMap { owner, file in owner.map { ($0, file) } })
    // keepalived also enters FAULT when the instance's own link fails.
    let requires = tracking.requirements(interfaces: interfaces.count > 1 || notify.reportsFaults ? interfaces : [])
    let routes: [[YAML]] = routes(of: group, parts: parts)
    for (index, part) in parts.enumerated() {
      let items: [YAML] = part.map { one in
        one.label.flatMap { .of(["address": .text(one.prefix.description), "label": .text($0)]) }
          ?? .text(one.prefix.description)
      }
      var vip = Mapping(["addresses": .list(items)], comment: head.origin)
      if draft.cluster["interface"] != .text(part[0].interface) { vip["interface"] = .text(part[0].interface) }
      vip["group"] = groupName.map(YAML.text)
      vip.merge(order)
      vip["requires"] = requires
      if !routes[index].isEmpty { vip["routes"] = .list(routes[index]) }
      if index == 0 { vip["on_change"] = notify.hook(named: head[1]) }
      draft.vips.add(head[1], .map(vip))
    }
  }
}

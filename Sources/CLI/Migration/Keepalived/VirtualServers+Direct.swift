// Virtual servers with direct routing or UDP become listeners in mode direct, one for each port.

import Primitives

extension VirtualServers {
  /// False if the block is left to the translation as a proxy.
  func addDirect(_ block: Directive, _ binds: [Bind], isUDP: Bool) -> Bool {
    func method(_ lines: [Directive]) -> Directive? { lines.last { $0[0].isOne(of: "lb_kind lvs_method") } }
    let real = block.children.all("real_server").filter { IPAddress($0[1])?.isHost == true }
    let common: Directive? = method(block.children)
    let methods = real.map { (method($0.children) ?? common)?[1].uppercased() ?? "NAT" }
    let isRouted = methods.allSatisfy { $0 == "DR" }
    guard isUDP || isRouted, !binds.isEmpty else { return false }
    let ports = binds.map(\.ports.lowerBound).distinct
    let changesPort = zip(real, methods).contains { line, method in
      method == "NAT" && line[2].port.map { [$0] != ports } == true
    }
    if let need = changesPort ? "servers at the listener's own port" : unmetNeed(binds, real, isRouted: isRouted) {
      if isUDP {
        block.noteBlock(
          .incomplete,
          "Afloat balances UDP only in direct mode, which needs \(need). So this service stops when keepalived stops. "
            + "To keep the service, configure it in IPVS with ipvsadm.")
      } else {
        block.note(.changed, "This virtual_server cannot use direct mode, which needs \(need).")
      }
      return isUDP
    }
    for line in [block] + real { method(line.children)?.take() }
    block.note(
      isRouted ? .changed : .incomplete,
      isRouted
        ? "This virtual_server becomes a direct listener. Its servers keep the VIP on lo, except those that are members."
        : "Afloat balances UDP only in direct mode, without NAT or tunnels. Each server must be on the VIP's link, "
          + "respond from the VIP, and run the script that `afloat direct setup` prints.")
    block.note(
      .open,
      "The nodes' firewalls no longer see this service's packets, so their rules for it stop working. "
        + "Move such rules to the servers.")
    if !isUDP, ports.contains(21) {
      block.note(
        .incomplete, "Passive FTP needs its data ports too. Add direct listeners for them, with `affinity: source`.")
    }
    for port in ports {
      addListener(block, binds.filter { $0.ports.lowerBound == port }, real, isUDP: isUDP, isRouted: isRouted)
    }
    return true
  }

  private func unmetNeed(_ binds: [Bind], _ servers: [Directive], isRouted: Bool) -> String? {
    if servers.isEmpty { return "a real_server" }
    let vips = blocks.all("vrrp_instance").flatMap(\.children)
      .filter { $0[0].isOne(of: "virtual_ipaddress virtual_ipaddress_excluded") }
      .flatMap(\.children).compactMap { $0[0].addressPrefix }
    for bind in binds {
      guard let vip = vips.first(where: { $0.address.description == bind.host }) else {
        return "an address of a vrrp_instance"
      }
      // Direct routing proves that the servers are on a link. A VIP without a prefix length says nothing about its network.
      let allowsAny = isRouted || vip.length == vip.address.bytes.count * 8
      for server in servers {
        guard let address = IPAddress(server[1]), address.family == vip.address.family, !address.isLoopback,
          address != vip.address, allowsAny || vip.contains(address)
        else { return "servers with their own addresses in the VIP's network" }
      }
    }
    return nil
  }

  private func addListener(_ block: Directive, _ binds: [Bind], _ real: [Directive], isUDP: Bool, isRouted: Bool) {
    let port = binds[0].ports.lowerBound
    let lines = block.children.filter { line in
      guard line[0] == "sorry_server", let need = unmetNeed(binds, [line], isRouted: isRouted) else { return true }
      line.noteBlock(.incomplete, "This server is left out: direct mode needs \(need).")
      return false
    }
    var check = check(lines, isUDP: isUDP)
    // Direct routing ignores a real_server's port, but keepalived checks that port.
    if var map = check.mapping, map["port"] == nil, let own = real[0][2].port, own != port {
      map["port"] = .number(own)
      check = .map(map)
    }
    let scheduler = lines.take("lb_algo") ?? lines.take("lvs_sched")
    let isBySource = scheduler?[1].isOne(of: "sh mh") == true && (lines.take("sh-port") ?? lines.take("mh-port")) == nil
    if let scheduler, scheduler[1].isOne(of: "fo ovf") {
      scheduler.note(
        .incomplete,
        "This scheduler prefers one server, but all servers now get clients. Set `backup: yes` on the standby.")
    } else {
      (scheduler ?? block).note(
        .changed,
        "Direct mode picks servers by a weighted hash of its own. It neither takes turns nor counts connections.")
    }
    for line in lines.all("sorry_server") where check.mapping != nil {
      line.note(
        .changed,
        "This server becomes a backup, and gets clients only if it passes the pool's check. "
          + "It keeps its flows when the other servers return.")
    }
    var pool = Mapping(["servers": servers(lines, port: port, isDirect: true), "check": check], comment: block.origin)
    pool["affinity"] = affinity(lines) ?? (isBySource ? "source" : nil)
    let name = draft.pools.add("lvs-\(block[1])-\(block[2])\(isUDP ? "-udp" : "")", .map(pool))
    let places = binds.map { YAML.text($0.host.withPort(port) + (isUDP ? "/udp" : "")) }
    var listener = Mapping(["bind": .list(places), "mode": "direct", "pool": .text(name)], comment: block.origin)
    // IPVS keeps an idle UDP flow for five minutes. Each DNS query is a flow, so 220 a second would then use up the pins.
    if isUDP { listener["session"] = lines.take("ops") != nil ? "none" : port == 53 ? "5s" : udpTimeout() ?? "5m" }
    draft.listeners.add(name, .map(listener))
  }

  private func udpTimeout() -> YAML? {
    guard let line = blocks.all("global_defs").flatMap(\.children).all("lvs_timeouts").last,
      let index = line.words.firstIndex(of: "udp")
    else { return nil }
    return line.take().duration(line[index + 1], 1000...86_400_000)
  }
}

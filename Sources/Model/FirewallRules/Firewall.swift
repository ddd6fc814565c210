// What a firewall would do with a packet, as far as its rules can be read. An answer is never guessed: a rule with a
// condition that is not understood may match or not, and both ways are followed.

package import Primitives

/// A packet of ours, as rules see it.
package struct FirewallPacket: Equatable, Sendable {
  package enum Hook: String, Sendable { case input, output }
  package enum Transport: Sendable, Equatable {
    case udp(port: UInt16)
    case tcp(port: UInt16)
    case igmp
    case icmpv6

    package var number: UInt8 {
      switch self {
      case .igmp: 2
      case .tcp: 6
      case .udp: 17
      case .icmpv6: 58
      }
    }
    package var name: String {
      switch self {
      case .igmp: "igmp"
      case .tcp: "tcp"
      case .udp: "udp"
      case .icmpv6: "ipv6-icmp"
      }
    }
    package var port: UInt16? {
      switch self {
      case .igmp, .icmpv6: nil
      case .tcp(let port), .udp(let port): port
      }
    }
  }

  package var hook: Hook
  package var interface: String
  /// Nil: any client.
  package var source: IPAddress?
  package var destination: IPAddress
  package var transport: Transport
  /// It does not count as a response to this host's own packets.
  package var isUnsolicited: Bool = false
  /// It belongs to a connection that is open already.
  package var isEstablished: Bool = false
  /// An address in the network of a typical client, if the destination is none.
  package var network: IPAddress?
  /// Set for a typical packet, for which no condition holds that is not understood.
  fileprivate var sample: Sample?

  /// Without a `source`, the client is in the destination's network, or in no network that a rule names.
  fileprivate enum Sample { case neighbour, stranger }

  /// A sample is its own typical packet.
  package var typical: FirewallPacket { sample == nil ? samples[0] : self }

  package var samples: [FirewallPacket] {
    (source == nil ? [Sample.neighbour, .stranger] : [.neighbour]).map {
      var packet: FirewallPacket = self
      packet.sample = $0
      return packet
    }
  }

  package init(
    hook: Hook, interface: String, source: IPAddress?, destination: IPAddress, transport: Transport
  ) {
    self.hook = hook
    self.interface = interface
    self.source = source
    self.destination = destination
    self.transport = transport
  }
}

/// A question that a rule asks of a packet.
package indirect enum FirewallCondition: Equatable, Sendable {
  case source([ClosedRange<IPAddress>])
  case destination([ClosedRange<IPAddress>])
  /// Numbers of protocols above IP.
  case transport(Set<UInt8>)
  case destinationPort([ClosedRange<UInt16>])
  /// A name, or its beginning and `*` (nftables) or `+` (iptables). Of the direction in which the packet goes, or not.
  case interface(FirewallPacket.Hook, [String])
  /// unicast, multicast, broadcast, host.
  case packetType(Set<String>)
  case family(IPAddress.Family)
  /// new, established, …
  case connectionState(Set<String>)
  case not(FirewallCondition)
  /// It holds for packets that NAT has redirected, or whose source has no route.
  case exceptional
  /// Not understood: may hold or not.
  case unknown

  enum Answer { case yes, no, perhaps }

  func holds(for packet: FirewallPacket) -> Answer {
    switch self {
    case .source(let ranges):
      guard let source = packet.source else {
        guard let sample = packet.sample else { return .perhaps }
        let near: IPAddress = packet.network ?? packet.destination
        let networks = ranges.filter { $0.lowerBound != $0.upperBound && $0.contains(near) }
        return networks.contains { sample == .neighbour || $0.lowerBound.isUnspecified } ? .yes : .no
      }
      return ranges.contains { $0.contains(source) } ? .yes : .no
    case .destination(let ranges): return ranges.contains { $0.contains(packet.destination) } ? .yes : .no
    case .transport(let numbers): return numbers.contains(packet.transport.number) ? .yes : .no
    case .destinationPort(let ranges):
      return packet.transport.port.map { port in ranges.contains { $0.contains(port) } } ?? false ? .yes : .no
    case .interface(let hook, let names):
      // An incoming packet has no outgoing interface, and the other way round.
      return hook == packet.hook && names.contains { Self.matches(packet.interface, $0) } ? .yes : .no
    case .packetType(let types):
      let own: Set<String> = packet.destination.isMulticast ? ["multicast"] : ["unicast", "host"]
      return types.isDisjoint(with: own) ? .no : .yes
    case .family(let family): return packet.destination.family == family ? .yes : .no
    case .connectionState(let states):
      if packet.isEstablished { return states.contains("established") ? .yes : .no }
      // A TCP connection that cannot open never becomes established.
      if case .tcp = packet.transport { return states.contains("new") ? .yes : .no }
      if packet.source == nil || packet.isUnsolicited {
        return states.contains("new") ? .yes : .no
      }
      // A multicast is never answered, so it belongs to no connection; unicasts both ways come to be one.
      let isMulticast = packet.destination.isMulticast
      if states.contains("new") { return isMulticast || states.contains("established") ? .yes : .perhaps }
      return states.contains("established") && !isMulticast ? .perhaps : .no
    case .not(let condition):
      switch condition.holds(for: packet) {
      case .yes: return .no
      case .no: return .yes
      case .perhaps: return .perhaps
      }
    case .unknown: return packet.sample == nil ? .perhaps : .no
    case .exceptional: return .no
    }
  }

  private static func matches(_ name: String, _ pattern: String) -> Bool {
    guard pattern.hasSuffix("*") || pattern.hasSuffix("+") else { return name == pattern }
    return name.hasPrefix(String(pattern.dropLast()))
  }
}

package enum FirewallVerdict: Equatable, Sendable {
  case accept, drop, `return`
  /// The packet gets another destination, as for a container's published port.
  case translate
  case jump(String), go(String)
}

package struct FirewallRule: Equatable, Sendable {
  package var conditions: [FirewallCondition]
  /// Nil for rules that only count, log or mark.
  package var verdict: FirewallVerdict?
  /// As its tool prints it.
  package var text: String

  package init(_ conditions: [FirewallCondition], _ verdict: FirewallVerdict?, text: String) {
    self.conditions = conditions
    self.verdict = verdict
    self.text = text
  }
}

/// A chain; those with a hook are where packets enter.
package struct FirewallChain: Equatable, Sendable {
  /// Unique among all: family, table and name.
  package var key: String
  /// For sentences: `chain input of table inet filter`.
  package var name: String
  package var hook: FirewallPacket.Hook?
  /// What families of packets come by.
  package var families: Set<IPAddress.Family>
  /// What becomes of a packet that no rule decides about.
  package var dropsTheRest: Bool
  package var rules: [FirewallRule]
  /// It translates addresses, and filters nothing.
  var isNAT: Bool = false

  package init(
    key: String, name: String, hook: FirewallPacket.Hook?, families: Set<IPAddress.Family>, dropsTheRest: Bool,
    rules: [FirewallRule] = []
  ) {
    self.key = key
    self.name = name
    self.hook = hook
    self.families = families
    self.dropsTheRest = dropsTheRest
    self.rules = rules
  }
}

package struct Firewall: Sendable {
  package var chains: [String: FirewallChain]

  package init(_ chains: [FirewallChain]) {
    self.chains = Dictionary(chains.map { ($0.key, $0) }, uniquingKeysWith: { first, _ in first })
  }

  /// What may become of a packet.
  package struct Fate: Equatable, Sendable {
    /// Some way through all chains lets it pass.
    package var mayPass = true
    /// Rules and policies that drop it, or may.
    package var drops: [String] = []

    package init(mayPass: Bool = true, drops: [String] = []) {
      self.mayPass = mayPass
      self.drops = drops
    }
  }

  /// Chains that jump deeper than this are not followed: the kernel allows 16.
  private static let depthLimit = 16
  /// Rules that are looked at for one packet; beyond it the rest may do anything.
  private static let ruleLimit = 100_000

  private struct Course {
    var accepts = false
    var drops: [String] = []
    /// Reaches the end, or returns.
    var fallsThrough = false
    /// The first rule that gives it another destination, or may.
    var translation: String?
    /// The keys of the chains that the packet enters, in order.
    var trail: [String] = []
  }

  /// Such a packet may meet other chains than those of `fate`.
  package func mayTranslate(_ packet: FirewallPacket) -> Bool {
    var left: Int = Self.ruleLimit
    return (entries(for: packet, isNAT: true) + entries(for: packet)).contains {
      follow($0, packet, depth: 0, &left).translation != nil
    } || left <= 0
  }

  /// The rule that gives a typical packet another destination.
  package func rule(translating packet: FirewallPacket) -> String? {
    var left: Int = Self.ruleLimit
    for chain in entries(for: packet, isNAT: true) + entries(for: packet) {
      if let rule: String = follow(chain, packet.typical, depth: 0, &left).translation { return rule }
    }
    return nil
  }

  /// The rule that drops a typical packet.
  package func rule(against packet: FirewallPacket) -> String? { fate(of: packet.typical).drops.last }

  /// The keys of the chains that a typical packet enters.
  package func trail(of packet: FirewallPacket) -> [String] {
    var left = Self.ruleLimit
    return entries(for: packet).flatMap { follow($0, packet.typical, depth: 0, &left).trail }
  }

  /// A copy in which a chain accepts every packet.
  package func accepting(in key: String) -> Firewall {
    var copy: Firewall = self
    copy.chains[key]?.rules = [FirewallRule([], .accept, text: "accept")]
    return copy
  }

  private func entries(for packet: FirewallPacket, isNAT: Bool = false) -> [FirewallChain] {
    chains.values.filter {
      $0.isNAT == isNAT && $0.hook == packet.hook && $0.families.contains(packet.destination.family)
    }
    .sorted { $0.key < $1.key }
  }

  package func fate(of packet: FirewallPacket) -> Fate {
    var fate = Fate()
    var left = Self.ruleLimit
    for chain in entries(for: packet) {
      var course = follow(chain, packet, depth: 0, &left)
      if course.fallsThrough {
        if chain.dropsTheRest { course.drops.append("the policy of \(chain.name)") } else { course.accepts = true }
      }
      fate.mayPass = fate.mayPass && course.accepts
      fate.drops += course.drops
    }
    return fate
  }

  private func follow(_ chain: FirewallChain, _ packet: FirewallPacket, depth: Int, _ left: inout Int) -> Course {
    var course = Course(trail: [chain.key])
    for rule in chain.rules {
      left -= 1
      guard left > 0 else {
        course.drops.append("an unread rule of \(chain.name)")
        course.accepts = true
        return course
      }
      var answer = FirewallCondition.Answer.yes
      for condition in rule.conditions where answer != .no {
        switch condition.holds(for: packet) {
        case .yes: break
        case .no: answer = .no
        case .perhaps: answer = .perhaps
        }
      }
      guard answer != .no, let verdict = rule.verdict else { continue }
      var goesOn = answer == .perhaps
      switch verdict {
      case .accept: course.accepts = true
      case .drop: course.drops.append("\"\(rule.text)\" in \(chain.name)")
      case .return: course.fallsThrough = true
      case .translate:
        course.accepts = true
        course.translation = course.translation ?? "\"\(rule.text)\" in \(chain.name)"
      case .jump(let key), .go(let key):
        guard depth < Self.depthLimit, let target = chains[key] else {
          goesOn = true
          break
        }
        let within = follow(target, packet, depth: depth + 1, &left)
        course.accepts = course.accepts || within.accepts
        course.translation = course.translation ?? within.translation
        course.drops += within.drops
        course.trail += within.trail
        if within.fallsThrough {
          if case .go = verdict { course.fallsThrough = true } else { goesOn = true }
        }
      }
      guard goesOn else { return course }
    }
    course.fallsThrough = true
    return course
  }
}

extension AddressPrefix {
  /// First and last address.
  package var range: ClosedRange<IPAddress> {
    let bits = address.bitCount - length
    func ones(_ count: Int) -> UInt64 { count <= 0 ? 0 : count >= 64 ? ~0 : 1 << UInt64(count) - 1 }
    if let value = address.v4Value {
      let mask = UInt32(truncatingIfNeeded: ones(bits))
      return IPAddress(v4: value & ~mask)...IPAddress(v4: value | mask)
    }
    let (high, low) = (ones(bits - 64), ones(bits))
    return IPAddress(
      v6High: address.high & ~high, low: address.low & ~low)...IPAddress(
        v6High: address.high | high, low: address.low | low)
  }
}

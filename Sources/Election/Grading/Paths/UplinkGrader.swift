// Notices a dead link by the heartbeats, and a missing default route by the kernel's table. It sends nothing, so a loss counts
// regardless of `cluster.paths`.

internal import Control
internal import Findings
internal import Fitness
internal import Primitives

struct UplinkGrader: Sendable {
  /// By VIP, and by the slower check of the same thing.
  private var histories: [String: [Checks: LossHistory]] = [:]
  private var ownHistory: CheckHistory = CheckHistory()

  /// The result is by VIP. It is nil while no VIP has this check.
  mutating func round(_ plan: CheckPlan, _ view: CheckView, hasRoute: (IPAddress) -> Bool) -> [String: CheckFacts]? {
    let before: [String: [Checks: LossHistory]] = exchange(&histories, with: [:])
    // No path check grades the routes of a BGP VIP, so the other members learn of these passes from here.
    var routed: [String: Checks] = [:]
    let networks: HeartbeatNetworks? = plan.cluster.interfaces.count > 1 ? HeartbeatNetworks(of: view) : nil
    for vip in plan.cluster.isVoter ? plan.electedVIPs : [] {
      func record(_ check: Checks, _ hasPassed: Bool?, isExpected: Bool = false) {
        var history: LossHistory = before[vip.name]?[check] ?? LossHistory()
        if let hasPassed { history.record(hasPassed, isExpected: isExpected) }
        histories[vip.name, default: [:]][check] = history
      }
      if let networks, vip.announcement == .arp,
        let network: Int = plan.cluster.interfaces.firstIndex(of: vip.interface)
      {
        // A dead link stays so until a heartbeat arrives on it, even if its witnesses stop.
        record(.link, networks.works(network) ? true : networks.isSilent(network) ? false : nil)
      }
      for family: IPAddress.Family in [.v4, .v6] where vip.servers == .all || vip.announcement == .bgp {
        guard let address: IPAddress = vip.addresses.first(where: { $0.address.family == family })?.address else {
          continue
        }
        let isRouted: Bool = hasRoute(address)
        record(.route(family), isRouted, isExpected: Self.expectedChecks(vip, view).contains(.route(family)))
        if isRouted, vip.announcement == .bgp, plan.paths == .act {
          routed[vip.name, default: []].formUnion(.route(family))
        }
      }
    }
    var all: [String: CheckFacts] = histories.mapValues(Self.facts)
    for (vip, checks) in routed { all[vip]?.good.formUnion(checks) }
    return histories.isEmpty && before.isEmpty ? nil : all
  }

  /// The clients of a service without a VIP come to its leader's own address. Such members may be in different networks, some of
  /// which need no default route, so only the loss of one counts. Nil if every service has a VIP, or the result is unknown.
  mutating func ownRoute(_ plan: CheckPlan, hasRoute: (IPAddress) -> Bool) -> Grades? {
    guard plan.paths != .off, plan.cluster.isVoter, plan.services.contains(where: { $0.vip == nil }),
      let own: IPAddress = plan.ownAddresses.first
    else {
      ownHistory = CheckHistory()
      return nil
    }
    ownHistory.record(hasRoute(own), isGoodElsewhere: false)
    switch ownHistory.grade {
    case .good: return Grades(good: .route(own.family))
    case .bad: return Grades(bad: .route(own.family))
    case .unknown: return nil
    }
  }

  /// The checks that apply to the holder, and with BGP those of any member.
  private static func expectedChecks(_ vip: VIPConfiguration, _ view: CheckView) -> Checks {
    guard let elector: ElectorStatus = view.elector,
      let status: VIPStatus = elector.vips.first(where: { $0.name == vip.name })
    else { return [] }
    return Checks(
      elector.grades(for: status).filter { $0.member == status.holder || vip.announcement == .bgp }.map {
        $0.grades.good.union($0.grades.bad)
      })
  }

  private static func facts(_ histories: [Checks: LossHistory]) -> CheckFacts {
    let bad: Checks = Checks(histories.filter { $0.value.grade == .bad }.keys)
    let cause: String? =
      bad.contains(.link) ? "no heartbeats arrive on the VIP's interface" : bad.pathFault.map { "it \($0.predicate)" }
    return cause != nil || histories.values.allSatisfy { $0.grade == .good }
      ? CheckFacts(.uplink, fault: cause) : CheckFacts()
  }
}

extension HeartbeatNetworks {
  init(of view: CheckView) {
    let living: [MemberStatus] = (view.elector?.members ?? []).filter { $0.state != .dead }
    self.init(living.reduce(into: [:]) { $0[$1.name] = $1.paths.map(\.isHeard) })
  }
}

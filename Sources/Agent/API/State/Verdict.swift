// One word for the whole, and what it rests on. CRITICAL: clients are not served. DEGRADED: they are, and something is
// missing that would be needed at the next failure.

package import APIModel
internal import Control
internal import Primitives
internal import Settings

package enum Verdict {
  /// The verdict and its reasons, worst first.
  package static func judge(_ sources: APISources) -> (APIVerdict, [String]) {
    var critical: [String] = []
    var degraded: [String] = []
    critical += sources.disputes.map(\.words)
    judgeVoters(sources, &critical, &degraded)
    judgeVIPs(sources, &critical, &degraded)
    judgeServices(sources, &critical, &degraded)
    judgePools(sources, &critical, &degraded)
    judgeProcesses(sources, &critical, &degraded)
    degraded += sources.view.elector?.hostFaults ?? []
    degraded += sources.certificates.reasons
    judgeMembers(sources, &degraded)
    judgePaths(sources, &degraded)
    degraded += sources.network.links + [sources.fallbackReason].compactMap(\.self) + sources.startErrors
    degraded += sources.network.fallbacks.filter { $0 != sources.node }.map {
      "\($0) has refused its configuration file, and runs on the last accepted one (afloat status there says why)"
    }
    for (member, words) in sources.network.closedPorts.sorted(by: { $0.key < $1.key }) {
      if sources.vips.contains(where: { $0.holder == member.text && $0.follows == nil }) {
        critical.append("\(words), and it holds a VIP")
      } else {
        degraded.append(words)
      }
    }
    judgeZone(sources, &critical, &degraded)
    judgeSites(sources, &critical, &degraded)
    if let run = sources.rolling, run.state == .stopped { degraded.append(run.summary) }
    degraded += sources.addressDifferences.map(\.words)
    if !critical.isEmpty { return (.critical, critical + degraded) }
    return degraded.isEmpty ? (.ok, []) : (.degraded, degraded)
  }

  private static func judgeVIPs(_ sources: APISources, _ critical: inout [String], _ degraded: inout [String]) {
    guard sources.view.elector != nil else { return }
    if let adoption = sources.view.adoption, adoption.phase != .adopted { return adoption.judge(&critical, &degraded) }
    let services = sources.services
    for vip in sources.vips where vip.holder == nil {
      // Without a leader of its service there is no holder, and that is said of the service.
      if let service = vip.follows, !services.contains(where: { $0.name == service && $0.leader != nil }) { continue }
      if vip.ineligible?.hasPrefix("a member holds it") == true {
        critical.append("VIP \(vip.name) is held by a member that does not hear \(sources.node)")
        continue
      }
      let why = vip.ineligible.map { ", and this node may not: \($0)" } ?? ""
      critical.append("nobody holds VIP \(vip.name)\(why)")
    }
    let voters = sources.members.filter { $0.role == "voter" }
    let allAreHere = voters.allSatisfy { $0.state == .alive || $0.state == .suspect }
    for vip in sources.vips {
      guard let holder = vip.holder else { continue }
      if let witness = vip.holderToldBy {
        degraded.append("\(holder) holds VIP \(vip.name), as \(witness) says (not heard here)")
      } else if vip.follows != nil {
        // The service decides about the holder of this VIP.
      } else if holder == sources.node.text {
        // Kept because nobody else may have it (or until it is handed over).
        if let why = vip.ineligible {
          degraded.append("VIP \(vip.name) is kept by a node that should not hold it: \(why)")
        }
      } else if allAreHere, !vip.eligible.contains(holder) {
        degraded.append("VIP \(vip.name) is kept by \(holder), which should not hold it (afloat vips there says why)")
      }
      if let other = vip.claimedBy, vip.holders.count < 2 {
        degraded.append("VIP \(vip.name) is claimed by \(other) too: remove the duplicate address from that machine")
      }
      if vip.follows == nil, voters.count > 1, allAreHere, !vip.eligible.contains(where: { $0 != holder }) {
        degraded.append("no other node may take VIP \(vip.name)")
      }
    }
  }

  /// Reports the voters that are missing for a majority, if anything needs one.
  private static func judgeVoters(_ sources: APISources, _ critical: inout [String], _ degraded: inout [String]) {
    guard let elector = sources.view.elector, needMajority(sources) else { return }
    guard let voters = elector.voters else {
      degraded.append(
        "the voters have not agreed yet whose votes count: all of them must be there once, with the same members in their "
          + "files and a version that knows quorum")
      return
    }
    if let span = voters.missingFor {
      let names = voters.silent.map(\.text).joined(separator: ", ")
      let needed = voters.missing == 1 ? "one more vote is needed" : "\(voters.missing) more votes are needed"
      critical.append(
        "no majority of the voters for \(ago(APISources.milliseconds(span))): "
          + "\(names.isEmpty ? needed : "\(needed), and \(names) cannot be heard")")
    }
    if !sources.formerVoters.isEmpty {
      let names = sources.formerVoters.map(\.text).joined(separator: ", ")
      degraded.append(
        "a majority still counts the vote of \(names): that ends once all members run, and have reloaded"
      )
    }
    if !voters.uncounted.isEmpty {
      let names = voters.uncounted.map(\.text).joined(separator: ", ")
      degraded.append("the vote of \(names) does not count yet: its state folder is a new one")
    }
  }

  /// Some VIPs and all services do.
  private static func needMajority(_ sources: APISources) -> Bool {
    !sources.configuration.services.isEmpty || sources.vips.contains { $0.quorum == "majority" }
  }

  /// How many voters may fail before there is no majority; nil where nothing needs one.
  private static func votesToSpare(_ sources: APISources) -> Int? {
    guard needMajority(sources), let voters = sources.view.elector?.voters else { return nil }
    return voters.voters.count - voters.silent.count - (voters.voters.count / 2 + 1)
  }

  private static func judgePools(_ sources: APISources, _ critical: inout [String], _ degraded: inout [String]) {
    guard sources.view.balancer != nil else { return }
    let used = sources.poolsInUse
    for pool in sources.pools where used.contains(pool.name) {
      switch shortage(of: pool, sources) {
      case .none:
        // Clients meet the holder's view of the servers, not this node's.
        for holder in sources.network.deadPools.filter({ $0.name == pool.name }).map(\.holder).sorted() {
          critical.append(
            "\(holder) holds a VIP and reaches no server of pool \(pool.name): drain it, and look at its network")
        }
      case .passing(let words)?: degraded.append(words)
      case .lasting(let words)?: critical.append(words)
      }
      let down = pool.servers.filter { $0.state == .down }
      if pool.label != nil, down.count > APIZoneSummary.maximumNamedCount {
        degraded.append(
          "\(down.count) of \(pool.servers.count) servers of pool \(pool.name) are down: \(down.map(\.name).shortList)"
        )
        continue
      }
      for server in down {
        let why = server.lastCheck.isEmpty ? "" : " (\(server.lastCheck))"
        degraded.append("server \(pool.name)/\(server.name) is down\(why)")
      }
    }
  }

  package enum Shortage {
    /// It ends by itself, or another pool serves its clients.
    case passing(String)
    case lasting(String)
  }

  /// Why none of a pool's servers takes new clients; nil while one does.
  package static func shortage(of pool: APIPool, _ sources: APISources) -> Shortage? {
    if pool.servers.contains(where: \.takesNewClients) { return nil }
    if sources.view.balancer?.pools.first(where: { $0.name == pool.name })?.isBeingLookedUp == true {
      return .passing("pool \(pool.name): names not looked up yet")
    }
    if pool.servers.contains(where: { $0.state == .starting }) {
      return .passing("pool \(pool.name): no server has passed its checks yet")
    }
    let why =
      if pool.servers.contains(where: { $0.state == .up || $0.state == .backup }) {
        "takes no new clients: its servers that are up have weight 0"
      } else if pool.servers.isEmpty, let label = pool.label {
        "has no server: none has the label \(label) (afloat invite --label \(label))"
      } else if sources.configuration.pools.contains(where: { $0.name == pool.name && $0.ofService?.role == .replica })
      {
        "has no replica that streams within its lag and is not drained"
      } else if !pool.servers.isEmpty, pool.servers.allSatisfy({ $0.state == .drain || $0.state == .maint }) {
        "takes no new clients: all its servers are drained or in maintenance"
      } else {
        "has no server that is up"
      }
    let words = "pool \(pool.name) \(why)"
    if let site = site(standingInFor: pool.name, sources) { return .passing("\(words); site \(site) stands in") }
    let standIn = sources.configuration.pools.standIns(behind: pool.name).dropFirst().first { standIn in
      sources.pools.contains { $0.name == standIn.name && $0.servers.contains(where: \.takesNewClients) }
    }
    return standIn.map { .passing("\(words); pool \($0.name) stands in") } ?? .lasting(words)
  }

  private static func judgeProcesses(_ sources: APISources, _ critical: inout [String], _ degraded: inout [String]) {
    // Where no other node can serve, a child that is down is an outage.
    let alone = sources.members.count <= 1
    if !alone, sources.electorDown != nil, !sources.electorsRunElsewhere {
      critical.append("no elector is known to run, here or on another node: nobody may hold the VIPs")
    }
    for reason in [sources.electorDown, sources.balancerDown] {
      guard let reason else { continue }
      if alone { critical.append(reason) } else { degraded.append(reason) }
    }
    for process in sources.view.processes where process.state == "starting" && process.restarts == 0 {
      degraded.append("the \(process.name) is starting")
    }
  }

  private static func judgeMembers(_ sources: APISources, _ degraded: inout [String]) {
    guard sources.view.elector != nil else { return }
    let members = sources.members
    let mayServe = members.filter { $0.role == "voter" }
    let faults = sources.memberFaults
    var missing = faults.map(\.text)
    for member in members where !faults.contains(where: { $0.members.contains { $0.text == member.name } }) {
      switch member.state {
      case .dead:
        missing.append("\(member.name) is dead\(member.lastHeardMilliseconds.map { " (\(ago($0)))" } ?? "")")
      case .starting where !member.isSelf && member.lastHeardMilliseconds == nil:
        missing.append("\(member.name) has not been heard yet")
      case .starting where member.isSelf && sources.view.processes.contains { $0.name == "elector" && $0.restarts > 0 }:
        missing.append("\(member.name) is rejoining, since its elector has stalled or ended")
      case .starting:
        let isRejoining =
          sources.view.elector?.members.contains { $0.name.text == member.name && $0.isRejoining } ?? false
        missing.append("\(member.name) is \(isRejoining ? "rejoining after a stall or a lost link" : "starting")")
      case .draining: missing.append("\(member.name) is being drained")
      case .drained: missing.append("\(member.name) is drained")
      case .alive, .suspect: break
      }
    }
    guard !missing.isEmpty else { return }
    if !sources.vips.isEmpty, mayServe.count > 1 {
      let serving = mayServe.count { $0.state == .alive || $0.state == .suspect }
      var tolerated = max(0, min(serving - 1, votesToSpare(sources) ?? serving))
      var cause = ""
      if let (pool, spare) = sources.thinnestPool, spare < tolerated {
        (tolerated, cause) = (spare, " (by pool \(pool))")
      }
      degraded.append("tolerates \(tolerated) failure\(tolerated == 1 ? "" : "s")\(cause)")
    }
    degraded += missing
  }

  /// Members that are heard, but not over every interface: the next failure may be that of the last one.
  private static func judgePaths(_ sources: APISources, _ degraded: inout [String]) {
    let heard = sources.members.filter { $0.paths.contains { $0.heard == true } }
    for interface in heard.first?.paths.map(\.interface) ?? [] {
      func path(_ member: APIMember) -> APIPath? { member.paths.first { $0.interface == interface } }
      let lost = heard.filter { path($0)?.heard == false }
      let isAll = lost.count > 1 && lost.count == heard.count
      for group in isAll ? [lost] : lost.map({ [$0] }) {
        let who = isAll ? "no member is" : "\(group[0].name) is not"
        let since = group.compactMap { path($0)?.lastHeardMilliseconds }.min().map(ago) ?? "never was"
        let left = group.map { member in member.paths.count { $0.heard == true } }.min() ?? 0
        degraded.append(
          "\(who) heard on \(interface) (\(since)): heartbeats have "
            + "\(left == 1 ? "one interface" : "\(left) interfaces") left")
      }
    }
  }

  /// `12 s`, `3 min`, `5 h`.
  package static func ago(_ milliseconds: Double) -> String {
    let seconds = Int(milliseconds / 1_000)
    switch seconds {
    case ..<1: return "\(Int(milliseconds)) ms"
    case ..<120: return "\(seconds) s"
    case ..<7_200: return "\(seconds / 60) min"
    default: return "\(seconds / 3_600) h"
    }
  }
}

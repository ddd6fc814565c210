// The conditions of members, voters and the network between them.

internal import APIModel
internal import AgentKit
internal import Control
internal import Primitives
internal import Settings

extension Verdict {
  /// Reports the voters that are missing for a majority, if anything needs one.
  mutating func judgeVoters() {
    guard let elector = sources.view.elector, needsMajority else { return }
    guard let voters = elector.voters else {
      return add(
        .votersNotAgreed, .voters,
        "the voters have not agreed yet on the voter set: start all of them together, with the same cluster.members")
    }
    if let span = voters.missingFor {
      let names = voters.silent.map(\.text)
      let needed = voters.missing == 1 ? "one more vote is needed" : "\(voters.missing) more votes are needed"
      add(
        .noMajority, .voters,
        "no majority of the voters for \(Elapsed.words(APISources.milliseconds(span))): "
          + (names.isEmpty ? needed : "\(needed), and \(names.joined(separator: ", ")) cannot be reached"), nodes: names
      )
    }
    if !sources.formerVoters.isEmpty {
      let names = sources.formerVoters.map(\.text)
      add(
        .formerVoterCounts, .voters,
        "removed, but still counted for quorum: \(names.joined(separator: ", ")) (start and reload all remaining members)",
        nodes: names)
    }
    if !voters.uncounted.isEmpty {
      let names = voters.uncounted.map(\.text)
      add(
        .voteNotCounted, .voters,
        "the vote of \(names.joined(separator: ", ")) does not count yet: the other voters must accept its new state directory",
        nodes: names)
    }
  }

  /// Some VIPs and all services do.
  private var needsMajority: Bool {
    !sources.configuration.services.isEmpty || sources.configuration.vips.contains { $0.servers == .leaseHolder }
  }

  /// How many voters may fail before there is no majority; nil where nothing needs one.
  private var votesToSpare: Int? {
    guard needsMajority, let voters = sources.view.elector?.voters else { return nil }
    return voters.voters.count - voters.silent.count - (voters.voters.count / 2 + 1)
  }

  mutating func judgeMembers() {
    guard sources.view.elector != nil else { return }
    let (members, faults) = (sources.members, sources.memberFaults)
    let missing =
      faults.map {
        Condition(.memberRefused, .node($0.subject.text), $0.text, nodes: $0.members.map(\.text))
      }
      + members.filter { member in !faults.contains { $0.members.contains { $0.text == member.name } } }.compactMap(
        absence)
    guard !missing.isEmpty else { return }
    let mayServe = members.filter { $0.role == "voter" }
    if !sources.configuration.vips.isEmpty, mayServe.count > 1 {
      let serving = mayServe.count { $0.state == .alive || $0.state == .suspect }
      var tolerated = max(0, min(serving - 1, votesToSpare ?? serving))
      var cause = ""
      if let (pool, spare) = sources.thinnestPool, spare < tolerated {
        (tolerated, cause) = (spare, " (limited by pool \(pool))")
      }
      add(.failureMargin, .cluster, "tolerates \(tolerated) failure\(tolerated == 1 ? "" : "s")\(cause)")
    }
    for one in missing { add(one.code, one.subject, one.message, nodes: one.nodes) }
  }

  private func absence(of member: APIMember) -> Condition? {
    func condition(_ code: Condition.Code, _ state: String) -> Condition {
      Condition(code, .node(member.name), "\(member.name) \(state)")
    }
    switch member.state {
    case .dead:
      return condition(.memberDead, "is dead\(member.lastHeardMilliseconds.map { " (\(Elapsed.words($0)))" } ?? "")")
    case .starting where !member.isSelf && member.lastHeardMilliseconds == nil:
      return condition(.memberStarting, "has not sent a heartbeat yet")
    case .starting where member.isSelf && sources.view.processes.contains { $0.name == "elector" && $0.restarts > 0 }:
      return condition(.memberStarting, "is rejoining, because its elector stalled or exited")
    case .starting:
      let isRejoining =
        sources.view.elector?.members.contains { $0.name.text == member.name && $0.isRejoining } ?? false
      return condition(.memberStarting, isRejoining ? "is rejoining after a stall or a lost link" : "is starting")
    case .draining: return condition(.memberDrained, "is being drained")
    case .drained: return condition(.memberDrained, "is drained")
    case .alive, .suspect: return nil
    }
  }

  /// Members that are heard, but not over every interface: the next failure may be that of the last one.
  mutating func judgePaths() {
    let heard = sources.members.filter { $0.paths.contains { $0.heard == true } }
    for interface in heard.first?.paths.map(\.interface) ?? [] {
      func path(_ member: APIMember) -> APIPath? { member.paths.first { $0.interface == interface } }
      let lost = heard.filter { path($0)?.heard == false }
      let isAll = lost.count > 1 && lost.count == heard.count
      for group in isAll ? [lost] : lost.map({ [$0] }) {
        let who = isAll ? "all members are" : "\(group[0].name) is"
        let since = group.compactMap { path($0)?.lastHeardMilliseconds }.min().map(Elapsed.words) ?? "never reached"
        let left = group.map { member in member.paths.count { $0.heard == true } }.min() ?? 0
        add(
          .heartbeatPathLost, .node(isAll ? sources.node.text : group[0].name),
          "\(who) unreachable on \(interface) (\(since)): heartbeats continue on "
            + "\(left == 1 ? "one interface" : "\(left) interfaces")"
        )
      }
    }
  }

  mutating func judgeNetwork() {
    for link in sources.network.links {
      add(.linkBroken, .cluster, link.message, nodes: link.nodes.map(\.text))
    }
    for node in sources.network.fallbacks where node != sources.node {
      add(
        .configurationFallback, .node(node.text),
        "\(node) has refused its configuration file, and runs on the last accepted one",
        remedy: "run afloat status on that node for the cause")
    }
    for (member, words) in sources.network.closedPorts.sorted(by: { $0.key < $1.key }) {
      let holds = sources.vips.contains { $0.holder == member.text && $0.follows == nil }
      add(
        as: holds && !sources.network.unproven.contains(member) ? .critical : .degraded, .nodeCannotServe,
        .node(member.text),
        holds ? "\(words); it holds a VIP" : words)
    }
    for (member, cause) in sources.network.doubts.sorted(by: { $0.key < $1.key }) {
      add(
        .probeFailing, .node(member.text), "\(member) may be unable to serve clients: \(cause)",
        remedy: "check its firewall and the filters of its switch or its security group, and run afloat drill")
    }
  }
}

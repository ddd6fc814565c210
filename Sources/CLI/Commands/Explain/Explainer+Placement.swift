// Explains the holder of a VIP and the leader of a service.

internal import APIModel
internal import Control

extension Explainer {
  package func vip(_ name: String) throws -> Explanation {
    guard let vip = status.vips.first(where: { $0.name == name }) else {
      throw unknown("VIP", name, among: status.vips.map(\.name))
    }
    let title = "VIP \(name) (\(list(vip.addresses)))"
    var result =
      vip.holders.count > 1
      ? begin("vip", name, state: "disputed", "\(title) has several holders: \(list(vip.holders))")
      : begin(
        "vip", name, state: vip.holder == nil ? "vacant" : "held", "\(title) is held by \(vip.holder ?? "no member")")
    result.why =
      ["last change\(vip.since.map { " " + Words.ago($0, now: now) } ?? ""): \(vip.cause)"]
      + result.conditions.map(\.text)
      + status.conditions.filter { $0.code == .gateWarning && vip.fence != "kernel-gate" }.map(\.text)
    (result.checks, result.placement) = (vip.checks, vip.placement)
    result.why += status.conditions.filter { [.pathFailing, .faultRemembered].contains($0.code) }.map(\.text)
    if let reach = vip.reach, reach.confirmed || vip.holder == nil { result.why.append(reach.summary) }
    if let shares = vip.sharesSummary {
      result.why.append("every ready member serves it: \(shares)")
      result.why += status.conditions.filter { $0.code == .steeringFailing }.map(\.text)
    }
    if vip.holder == nil, vip.keepalived != nil {
      (result.state, result.summary, result.why) = ("watched", "\(title) is still managed by keepalived", [vip.cause])
      result.changes = ["`afloat adopt keepalived` takes it over; --check shows the result first"]
      return result
    }
    if let followed = vip.follows {
      let leader = try service(followed)
      result.why.append(
        "it follows the leader of a service: \(leader.summary) (see afloat explain service \(followed))")
      result.changes = leader.changes
      return result
    }
    if vip.holders.count > 1 {
      result.changes.append(
        "once the holders can reach each other, one of them releases the VIP (run `afloat doctor` to check the network)"
      )
    }
    if let holder = vip.holder {
      result.changes.append("if \(holder) fails, \(fate(of: vip))")
      if let next = placement(of: vip).standbys.first {
        result.changes.append("`afloat move \(name) \(next)` or `afloat drain \(holder)` hands it over")
      }
    }
    let late: [String] = (vip.checks ?? []).filter { $0.node != vip.holder && $0.bad.contains("clock") }.map(\.node)
    addPreference(
      rules.vips[name], holder: vip.holder, able: placement(of: vip).standbys.filter { !late.contains($0) }, to: &result
    )
    result.why += late.map { "\($0) ranks last, because its clock differs from the majority's" }
    for one in placement(of: vip).excluded where one.reason != "no_majority" {
      let cause: String = member(one.node)?.fault ?? drain(of: one.node).map(words) ?? one.cause
      result.why.append("\(one.node) is not eligible: \(cause)")
      if drain(of: one.node) != nil {
        result.changes.append("`afloat undrain \(one.node)` lets \(one.node) hold the VIP again")
      }
    }
    result.why += vip.requires.map {
      "the VIP requires \($0.requirement)\($0.strict ? " (strict)" : ""); this node \($0.met ? "meets" : "fails") that requirement"
        + ($0.cause.isEmpty ? "" : ": \($0.cause)")
    }
    if vip.quorum == "majority" { result.why += majority }
    if vip.holder == nil {
      let lacksVotes = vip.quorum == "majority" && !hasMajority(without: nil)
      result.changes.insert(lacksVotes ? majorityRemedy : "the first node that becomes eligible takes it", at: 0)
    }
    return result
  }

  /// An agent publishes none while its elector is down.
  private func placement(of vip: APIVIP) -> APIPlacement { vip.placement ?? APIPlacement(successors: []) }

  /// The result of the holder's failure.
  func fate(of vip: APIVIP) -> String {
    if vip.quorum == "majority", !hasMajority(without: vip.holder) {
      return "no majority is left, and VIP \(vip.name) has no holder"
    }
    let placement: APIPlacement = placement(of: vip)
    guard let next: String = placement.successors.first else { return "no eligible node is left for VIP \(vip.name)" }
    return "\(next) takes VIP \(vip.name)" + (placement.standbys.contains(next) ? "" : " as the last resort")
  }

  // MARK: Services

  package func service(_ name: String) throws -> Explanation {
    guard let service = status.services.first(where: { $0.name == name }) else {
      throw unknown("service", name, among: status.services.map(\.name))
    }
    var result = begin(
      "service", name, state: service.state,
      "service \(name) " + (service.leader.map { "is led by \($0)" } ?? "has no leader"))
    if let since = service.since {
      result.why.append("last change \(Words.ago(since, now: now)), term \(service.term ?? 0)")
    }
    result.why += result.conditions.map(\.text) + majority + service.members.map(part)
    if let count = service.acknowledgements {
      result.why.append("each write waits for \(Words.count(count, "synchronous replica"))")
    }
    let able: [String] = service.placement?.standbys ?? []
    result.placement = service.placement
    if let leader = service.leader {
      result.changes.append("if \(leader) fails, \(fate(of: service))")
      if !service.paused {
        if let next = able.first { result.changes.append("`afloat move \(name) \(next)` makes \(next) the leader") }
        result.changes.append("`afloat pause \(name)` pauses failover")
      }
    } else {
      result.changes.append(hasMajority(without: nil) ? remedy(for: service) : majorityRemedy)
    }
    if service.paused { result.changes.append("`afloat resume \(name)` resumes failover") }
    addPreference(rules.services[name], holder: service.leader, able: able, to: &result)
    return result
  }

  private func remedy(for service: APIService) -> String {
    if service.state == "promoting" { return "a promotion is under way" }
    if rules.services[service.name]?.automatic == false {
      return "failover is manual: run `afloat move \(service.name) NODE` to choose the leader"
    }
    return "a node can become leader once the problem listed for it above is fixed; "
      + "if the up-to-date replicas are lost for good, see afloat resume --help"
  }

  func part(_ member: APIServiceMember) -> String {
    let notes: [String?] = [
      member.role, member.counts.map { $0 ? "synchronous" : "not synchronous" },
      member.streaming == false ? "not streaming" : nil, member.behindBytes.map { "\($0) bytes behind" },
      member.reason.isEmpty ? nil : member.reason,
    ]
    return "\(member.name): \(notes.compactMap { $0 }.joined(separator: ", "))"
  }

  /// The result of the leader's failure.
  func fate(of service: APIService) -> String {
    let (vacant, able) = ("service \(service.name) has no leader", service.placement?.successors ?? [])
    if service.paused { return "\(vacant), since it is paused" }
    if !hasMajority(without: service.leader) { return "\(vacant), since no majority is left" }
    if rules.services[service.name]?.automatic == false {
      return "\(vacant) until you run `afloat move`, since failover is manual"
    }
    guard !able.isEmpty else { return "\(vacant), since no other node is ready" }
    if service.acknowledgements == nil { return "service \(service.name) goes to \(able.joined(separator: " or "))" }
    return
      "service \(service.name) goes to a replica that is sure to have every acknowledged write (candidates: \(list(able)))"
  }
}

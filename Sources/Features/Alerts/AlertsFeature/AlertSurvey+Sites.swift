// The facts of sites. Each site reports the others, since a dead one reports nothing.

internal import APIModel
internal import Alerts
internal import Control

extension APIDNS {
  /// `mayJudgeOutages` is false in the agent's first seconds.
  func facts(mayJudgeOutages: Bool) -> [Fact] {
    var facts = sites.compactMap { site -> Fact? in
      if site.state == .unknown { return .unknown(.siteDown, site.name) }
      return site.absence.map { Fact(.siteDown, site.name, text: $0, recovery: "\(site.title) is reachable again") }
    }
    for name in names {
      for candidate in name.candidates where candidate.health != .fit {
        let subject = "\(candidate.site)/\(name.name)"
        facts.append(
          name.trouble(of: candidate).map {
            Fact(.siteDown, subject, text: $0, recovery: "site \(candidate.site) is healthy for \(name.fullName) again")
          } ?? .unknown(.siteDown, subject))
      }
      if name.state != .unknown, let answer = name.settledAnswer {
        // A site that is back already cannot tell why it lost the name.
        let better = name.candidates.prefix { !$0.active }
        let cause = !better.isEmpty && better.allSatisfy { $0.health == .fit } ? "" : name.reason
        facts.append(.held(.siteChanged, name.fullName, by: answer, cause: cause))
      }
      if !mayJudgeOutages || name.state == .waiting {
        facts.append(.unknown(.critical, "name/\(name.name)"))
      } else if let outage = name.outage {
        facts.append(Fact(.critical, "name/\(name.name)", text: outage, recovery: "\(name.fullName) is served again"))
      }
    }
    guard let failure = updates?.failure else { return facts }
    return facts + [
      Fact(
        isStandby ? .siteDown : .critical, "dns/update", text: failure,
        recovery: "DNS updates from this site no longer fail")
    ]
  }
}

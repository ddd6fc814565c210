// The troubles of sites and names in words, which the status and the alerts share.

extension APIDNS {
  /// Other sites serve all names.
  package var isStandby: Bool { names.allSatisfy { $0.state == .served && $0.site != site } }
}

extension APIDNS.Name {
  package var outage: String? {
    switch state {
    case .served, .waiting: nil
    case .unknown: "\(fullName) has no DNS answer at this site: \(reason)"
    case .lastResort: "\(fullName) points to its last_resort target, since \(reason)"
    case .allDown: "\(fullName) is down, since \(reason)"
    }
  }

  package func trouble(of candidate: APIDNS.Candidate) -> String? {
    candidate.health == .unfit ? "site \(candidate.site) is unhealthy for \(fullName): \(candidate.cause)" : nil
  }
}

extension APIDNS.Updates {
  package var failure: String? {
    fault.map { "the name server \(server) does not accept updates from this node: \($0)" }
  }
}

extension APIDNS.Name {
  /// A site, or words for another answer. Nil while the answer is about to be decided.
  package var settledAnswer: String? {
    switch state {
    case .served: candidates.first(where: \.active)?.site
    case .allDown: site
    case .lastResort: "the last resort"
    case .unknown: "no answer"
    case .waiting: nil
    }
  }
}

// One thing that is wrong or worth knowing. The verdict, alerts, metrics, `explain` and the dashboard go by its code and subject,
// and only people read its message.

package struct Condition: Codable, Hashable, Sendable {
  package enum Severity: String, Codable, CaseIterable, Sendable {
    /// Clients are not served.
    case critical
    /// Clients are served, but something that the next failure would need is missing.
    case degraded
    /// The verdict stays as it is.
    case warning
  }

  /// `vip/web`, `server/app/s1`, `voters`.
  package struct Subject: RawRepresentable, Codable, Hashable, Sendable {
    package let rawValue: String

    package init(rawValue: String) { self.rawValue = rawValue }

    /// The agent that answers.
    package static let agent = Self(rawValue: "agent")
    package static let cluster = Self(rawValue: "cluster")
    package static let voters = Self(rawValue: "voters")
    package static let zone = Self(rawValue: "zone")
    package static let dns = Self(rawValue: "dns")
    package static let certificates = Self(rawValue: "certificates")
    package static func node(_ name: String) -> Self { Self(rawValue: "node/\(name)") }
    package static func process(_ name: String) -> Self { Self(rawValue: "process/\(name)") }
    package static func vip(_ name: String) -> Self { Self(rawValue: "vip/\(name)") }
    package static func service(_ name: String) -> Self { Self(rawValue: "service/\(name)") }
    package static func listener(_ name: String) -> Self { Self(rawValue: "listener/\(name)") }
    package static func pool(_ name: String) -> Self { Self(rawValue: "pool/\(name)") }
    package static func server(_ name: String, of pool: String) -> Self { Self(rawValue: "server/\(pool)/\(name)") }
    package static func site(_ name: String) -> Self { Self(rawValue: "site/\(name)") }
    package static func name(_ name: String) -> Self { Self(rawValue: "name/\(name)") }
    package static func receiver(_ name: String) -> Self { Self(rawValue: "receiver/\(name)") }
  }

  package var severity: Severity
  package var code: Code
  package var subject: Subject
  package var message: String
  /// The next step, where the message does not name it itself.
  package var remedy: String?
  /// The nodes that it concerns besides its subject.
  package var nodes: [String]

  package init(
    as severity: Severity? = nil, _ code: Code, _ subject: Subject, _ message: String, remedy: String? = nil,
    nodes: [String] = []
  ) {
    self.severity = severity ?? code.row.severity
    self.code = code
    self.subject = subject
    self.message = message
    self.remedy = remedy
    self.nodes = nodes
  }

  /// As `reasons` and `warnings` have it.
  package var text: String { remedy.map { "\(message) (\($0))" } ?? message }

  package func concerns(node: String) -> Bool { subject == .node(node) || nodes.contains(node) }
}

extension [Condition] {
  /// Worst first, and then by topic. Conditions of one topic keep their order.
  package var ranked: Self {
    var seen: Set<Condition> = []
    let single = filter { $0.severity != .warning || seen.insert($0).inserted }
    return Condition.Severity.allCases.flatMap { severity in
      single.filter { $0.severity == severity }.sorted { $0.code.topic < $1.code.topic }
    }
  }

  /// One failure hits many DNS names. This keeps the first condition of each kind, and for `siteUnhealthy` of each site.
  package var foldingNames: Self {
    enumerated().compactMap { place, condition in
      guard [.nameOutage, .nameConflict, .nameWaiting, .siteUnhealthy].contains(condition.code) else {
        return condition
      }
      let alike = indices.filter {
        self[$0].code == condition.code && (condition.code != .siteUnhealthy || self[$0].subject == condition.subject)
      }
      var first = condition
      if alike.count > 1 { first.message += "; `afloat dns` shows more names like this" }
      return alike.first == place ? first : nil
    }
  }

  package var verdict: APIVerdict {
    contains { $0.severity == .critical } ? .critical : contains { $0.severity == .degraded } ? .degraded : .ok
  }

  package func first(_ code: Condition.Code, of subject: Condition.Subject) -> Condition? {
    first { $0.code == code && $0.subject == subject }
  }
}

// The TXT record of an ACME challenge, the name servers that must have it, and the meaning of their replies.

package import Primitives

package struct ChallengeRecord: Codable, Hashable, Sendable {
  /// After all CNAMEs.
  package var name: String
  package var zone: String
  package var value: String

  package init(name: String, zone: String, value: String) { (self.name, self.zone, self.value) = (name, zone, value) }

  /// The names come from the network, and end up in a zone file's line or a program's arguments.
  package var isValid: Bool {
    HostName.isValid(name) && HostName.isValid(zone) && value.utf8.count == 43
      && value.utf8.allSatisfy { DNSName.isLetterOrDigit($0) || "-_".utf8.contains($0) }
  }
}

/// A DNS zone with its name servers.
package struct ServedZone: Codable, Equatable, Sendable {
  package var name: String
  /// By host name.
  package var servers: [String: [IPAddress]]

  package init(name: String, servers: [String: [IPAddress]]) { (self.name, self.servers) = (name, servers) }

  package func contains(_ domain: String) -> Bool { ".\(domain)".hasSuffix(".\(name)") }

  func questions(_ name: String, _ type: DNSRecord.Kind) -> [DNSQuestion] {
    Set(servers.values.joined()).sorted().map { DNSQuestion(name, type, at: SetupFacts.server($0), .udp) }
  }

  /// Asks every address for the record.
  package func spread(of record: ChallengeRecord, ask: SetupFacts.Ask) -> ChallengeSpread {
    let questions = questions(record.name, .txt)
    var hasRecord: [IPAddress: Bool] = [:]
    for case (let question, .success(let reply)) in zip(questions, ask(questions))
    where reply.isAuthoritative && reply.isDefinite {
      hasRecord[question.server.address] = reply.answers.values(.txt, of: record.name).contains(record.value)
    }
    var spread = ChallengeSpread()
    for (host, addresses) in servers.sorted(by: { $0.key < $1.key }) {
      if let late = addresses.first(where: { hasRecord[$0] == false }) {
        spread.lacking.append("\(host) at \(late)")
      } else if addresses.contains(where: { hasRecord[$0] == true }) {
        spread.isConfirmed = true
      } else {
        spread.unreachable.append(host)
      }
    }
    return spread
  }
}

/// How far a record has come.
package struct ChallengeSpread: Codable, Equatable, Sendable {
  /// These respond without the record.
  package var lacking: [String] = []
  /// These do not respond for the DNS zone at any address.
  package var unreachable: [String] = []
  /// At least one has the record.
  package var isConfirmed = false

  package init() {}

  /// A dead server must not prevent renewals, and the authority's resolver skips it too. So the wait for it may be given up.
  package func isComplete(waitsForUnreachable: Bool) -> Bool {
    isConfirmed && lacking.isEmpty && (unreachable.isEmpty || !waitsForUnreachable)
  }
}

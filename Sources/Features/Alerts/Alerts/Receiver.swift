// One destination of alerts, as the configuration names it.

package import Primitives

package struct Receiver: Equatable, Sendable {
  /// A configuration with more is refused.
  package static let maximumCount = 16

  package struct Relay: Equatable, Sendable {
    package enum Security: Sendable { case plain, startTLS, implicit }
    /// `HOST:PORT`.
    package var server: String
    package var security: Security
    package var user: String?
    package var passwordFile: String?

    package init(server: String, security: Security) {
      self.server = server
      self.security = security
    }
  }

  package enum Way: Equatable, Sendable {
    case sendmail(to: String, program: String)
    case smtp(to: String, Relay)
    case webhook(WebhookURL)
    /// The file holds the URL, and is read for each message.
    case webhookFile(String)
    case program(String)
  }

  /// Equal on all nodes that name the same destination.
  package let id: String
  /// Holds no secret.
  package var name: String
  package var way: Way
  package var kinds = AlertKind.allCases
  package var timeout = TimeSpan.seconds(10)
  package var from: String?
  package var authoritiesFile: String?
  package var format = WebhookFormat.json
  /// It holds PagerDuty's integration key.
  package var keyFile: String?

  /// `destination`: the address, URL or path as it is written.
  package init(name: String, destination: String, way: Way) {
    id = String(StableHash.hash(destination), radix: 16)
    self.name = name
    self.way = way
  }

  /// ntfy.sh takes 250 messages a day. A URL in a file may name that server too.
  package var hasDailyQuota: Bool {
    if case .webhook(let url) = way, url.host != "ntfy.sh" { return false }
    return format == .ntfy
  }
}

/// The words of `format:`.
package enum WebhookFormat: Sendable { case json, teams, discord, googleChat, pagerDuty, alertmanager, ntfy }

/// Everything but the scheme and the host is a secret, so printing this value shows only those.
package struct WebhookURL: Equatable, Sendable, CustomStringConvertible {
  package static let maximumByteCount = 2_048

  package let secret: String
  /// With its port, if the URL has one.
  package let host: String

  package init?(_ text: String) {
    guard let scheme = ["https://", "http://"].first(where: { text.hasPrefix($0) }),
      text.utf8.count <= Self.maximumByteCount, text.utf8.allSatisfy({ (33...126).contains($0) })
    else { return nil }
    let authority = text.dropFirst(scheme.count).prefix { !"/?#".contains($0) }
    host = String(authority.split(separator: "@", omittingEmptySubsequences: false).last ?? "")
    guard Self.split(authority: host) != nil else { return nil }
    secret = text
  }

  package var description: String { "\(secret.prefix { $0 != ":" })://\(host)/(hidden)" }

  /// The parts that a server's message must not show, the longest first. It may quote them in another encoding than the URL's.
  package var secretWords: [String] {
    let rest: Substring = secret.drop { $0 != ":" }
    let afterEscapes: [Substring] = rest.split(separator: "%").dropFirst().map { $0.dropFirst(2) }
    let words: Set<Substring> = Set(([rest] + afterEscapes).flatMap { $0.split { !$0.isLetter && !$0.isNumber } })
    let known: [Substring] = host.split { !$0.isLetter && !$0.isNumber }
    return words.filter { $0.count >= 4 && !known.contains($0) }.map(String.init).sorted { $0.count > $1.count }
  }

  /// Nil unless the text is `HOST` or `HOST:PORT`, with an IPv6 address in brackets.
  package static func split(authority: String) -> (host: String, port: UInt16?)? {
    var (host, port) = (authority, UInt16?.none)
    if !authority.hasSuffix("]"), let colon = authority.lastIndex(of: ":") {
      guard let number = UInt16(authority[colon...].dropFirst()), number > 0 else { return nil }
      (host, port) = (String(authority[..<colon]), number)
    }
    let isValid =
      host.hasPrefix("[") && host.hasSuffix("]")
      ? IPAddress(String(host.dropFirst().dropLast()))?.family == .v6
      : IPAddress(host)?.family == .v4 || HostName.isValid(host)
    return isValid ? (host, port) : nil
  }
}

// Everything that the status is made of, at one moment. The parts of the agent fill it in, and the API derives the rest.

package import APIModel
package import Control
package import Primitives
package import Settings

package struct APISources: Sendable {
  package var node: NodeName
  package var version: String
  package var started: APITime
  package var configuration: Configuration
  package var view: NodeView
  /// For spans that are shown as moments.
  package var now = APITime(unixNanoseconds: 0)
  /// The parts' own. The API adds those that follow from the other fields.
  package var conditions: [Condition] = []

  // MARK: From the core

  package var drains: [APIDrain] = []
  package var switches: [RouteSwitch] = []
  /// Another node's elector is known to run.
  package var electorsRunElsewhere = true
  /// VIPs that several members hold.
  package var disputes: [Dispute] = []
  package var network = NetworkFaults()
  /// Nodes that the configuration has dropped, and whose votes still count.
  package var formerVoters: [NodeName] = []
  package var addressDifferences: [AddressDifference] = []
  /// How far the clocks of other nodes are ahead of this node's.
  package var clocksAhead: [NodeName: TimeSpan] = [:]

  // MARK: From features

  package var services: [APIService] = []
  /// The services whose leader has handed over as planned, a moment ago.
  package var handedOverServices: Set<String> = []
  package var certificates: [APICertificate] = []
  /// Warnings, by certificate file.
  package var lostCertificateNames: [String: String] = [:]
  package var certificateSummaries: [APICertificateSummary] = []
  package var zone: APIZoneSummary?
  package var membership: APIMembership?
  package var rolling: APIRolling?
  package var alerts: APIAlerts?
  package var dns: APIDNS?
  /// By VIP.
  package var reach: [String: APIReach] = [:]
  package var shares: [String: [APIMemberShare]] = [:]
  /// See `Cluster.State.brokenTunnels`.
  package var brokenTunnels: [String: [NodeName: NodeName]] = [:]
  package var reachRequestCount = 0
  package var bgpSessions: [APIBGPSession]?

  package init(node: NodeName, version: String, started: APITime, configuration: Configuration, view: NodeView) {
    self.node = node
    self.version = version
    self.started = started
    self.configuration = configuration
    self.view = view
  }

  package mutating func warn(_ code: Condition.Code, _ subject: Condition.Subject, _ messages: [String]) {
    conditions += messages.map { Condition(.warning, code, subject, $0) }
  }

  package mutating func warn(_ code: Condition.Code, _ subject: Condition.Subject, _ message: String?) {
    if let message { warn(code, subject, [message]) }
  }

  /// By the routes as they are switched.
  package var poolsInUse: Set<String> {
    Set(switches.applied(to: configuration.listeners, configuration.pools).flatMap(\.pools) + configuration.directPools)
  }

  package static func milliseconds(_ span: TimeSpan) -> Double { Double(span.nanoseconds / 1_000) / 1_000 }

  package static func hexadecimal(_ value: UInt64) -> String {
    let digits = String(value, radix: 16)
    return String(repeating: "0", count: 16 - digits.count) + digits
  }
}

package enum Elapsed {
  /// `12 s`, `3 min`, `5 h`.
  package static func words(_ milliseconds: Double) -> String {
    let seconds = Int(milliseconds / 1_000)
    switch seconds {
    case ..<1: return "\(Int(milliseconds)) ms"
    case ..<120: return "\(seconds) s"
    case ..<7_200: return "\(seconds / 60) min"
    default: return "\(seconds / 3_600) h"
    }
  }
}

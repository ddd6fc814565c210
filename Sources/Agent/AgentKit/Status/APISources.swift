// Everything that the status is made of, at one moment. The parts of the agent fill it in, and the API derives the rest.

package import APIModel
package import Control
package import Primitives
package import Settings

package struct APISources: Sendable {
  package var node: NodeName
  package var configuration: Configuration
  package var view: NodeView
  /// For spans that are shown as moments.
  package var now = APITime(unixNanoseconds: 0)
  /// The parts' own. The API adds those that follow from the other fields.
  package var conditions: [Condition] = []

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

  /// The status under construction. Each feature writes its own section, and the API adds the rest.
  package var shown: APIStatus

  package init(node: NodeName, version: String, started: APITime, configuration: Configuration, view: NodeView) {
    (self.node, self.configuration, self.view) = (node, configuration, view)
    shown = APIStatus(
      verdict: .ok, reasons: [], cluster: configuration.cluster?.name, node: node.text, version: version,
      started: started,
      vips: configuration.vips.map {
        APIVIP(name: $0.name, addresses: [], interface: "", holder: nil, since: nil, cause: "")
      })
  }

  package subscript(vip name: String) -> APIVIP? {
    get { shown.vips.first { $0.name == name } }
    set {
      if let newValue, let index = shown.vips.firstIndex(where: { $0.name == name }) { shown.vips[index] = newValue }
    }
  }

  package mutating func warn(_ code: Condition.Code, _ subject: Condition.Subject, _ messages: [String]) {
    conditions += messages.map { Condition(as: .warning, code, subject, $0) }
  }

  package mutating func warn(_ code: Condition.Code, _ subject: Condition.Subject, _ message: String?) {
    if let message { warn(code, subject, [message]) }
  }

  /// By the routes as they are switched.
  package var poolsInUse: Set<String> {
    Set(switches.applied(to: configuration.listeners, configuration.pools).flatMap(\.pools) + configuration.directPools)
  }

  package static func milliseconds(_ span: TimeSpan) -> Double { Double(span.nanoseconds / 1_000) / 1_000 }

  package static func hexadecimal(_ value: UInt64) -> String { Hexadecimal.text(value, digits: 16) }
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

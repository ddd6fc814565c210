// The metrics of alerts.

internal import APIModel
internal import AgentKit

extension MetricsText {
  mutating func alerts(_ receivers: [APIAlerts.Receiver]) {
    let labels = { (receiver: APIAlerts.Receiver) in [("receiver", receiver.name)] }
    each("alert_receiver_failing", .gauge, "1 while alerts do not reach the receiver.", receivers, labels) {
      $0.failing ? 1 : 0
    }
    each("alerts_waiting", .gauge, "Events not yet delivered to the receiver.", receivers, labels) { $0.waiting }
    each("alert_deliveries_total", .counter, "Messages that this node has delivered.", receivers, labels) { $0.sent }
    each("alert_failures_total", .counter, "Deliveries that failed on this node.", receivers, labels) { $0.failed }
  }
}

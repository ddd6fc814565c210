// Alerts in the API. As in APIModels.swift, fields may be added but never renamed or removed.

/// GET /v1/alerts, and `alerts` of the status.
package struct APIAlerts: Codable, Equatable, Sendable {
  package struct Receiver: Codable, Equatable, Sendable {
    package var name: String
    package var on: [String]
    /// The node that sends the next message; null while the agents start.
    @OrNull package var sender: String? = nil
    /// Events that the receiver has not got yet.
    package var waiting = 0
    /// The cluster's last attempt failed, and will be repeated.
    package var failing = false
    /// The latest failure of a node that has not succeeded since.
    @OrNull package var fault: String? = nil
    /// Attempts of the answering node since its start.
    package var sent = 0
    package var failed = 0

    package init(name: String, on: [String]) {
      self.name = name
      self.on = on
    }
  }

  package struct Problem: Codable, Equatable, Sendable {
    package var kind: String
    package var subject: String
    package var text: String
    package var since: APITime

    package init(kind: String, subject: String, text: String, since: APITime) {
      self.kind = kind
      self.subject = subject
      self.text = text
      self.since = since
    }
  }

  package var receivers: [Receiver] = []
  package var open: [Problem] = []

  package init() {}
}

/// POST /v1/alerts/test. The answer is an array of `APIAlertTestResult`.
package struct APIAlertTestRequest: Codable, Equatable, Sendable, OperatorOrder {
  /// Nil: all receivers.
  package var receiver: String?
  package var by: String?

  package init(receiver: String?, by: String?) {
    self.receiver = receiver
    self.by = by
  }
}

package struct APIAlertTestResult: Codable, Equatable, Sendable {
  package var receiver: String
  /// Null if the receiver took the message.
  @OrNull package var fault: String?

  package init(receiver: String, fault: String?) {
    self.receiver = receiver
    self.fault = fault
  }
}

extension Endpoints {
  package static let alerts = APIEndpoint<NoBody, APIAlerts>(get: "/v1/alerts")
  package static let testAlerts = APIEndpoint<APIAlertTestRequest, [APIAlertTestResult]>(post: "/v1/alerts/test")
}

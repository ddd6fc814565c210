// A notice as the requests that chat and paging services accept. Causes quote other programs, so no format lets them become
// markup or a mention.

internal import APIModel
package import Alerts
internal import Control
internal import FoundationEssentials
internal import Primitives

extension Letter {
  package struct Request: Equatable, Sendable {
    package let url: String
    package let body: String
    /// The receiver has these events once it accepts the request.
    package let eventIDs: [String]
  }

  /// `key` is PagerDuty's integration key. `now` is this node's time of day, and `receiverNow` is Alertmanager's.
  package func requests(
    to url: WebhookURL, as format: WebhookFormat, key: String, now: Int64, receiverNow: Int64? = nil
  ) throws -> [Request] {
    func one(_ body: JSONValue, to target: String = url.secret) throws -> [Request] {
      [Request(url: target, body: try body.encoded, eventIDs: eventIDs)]
    }
    switch format {
    case .json:
      let part = firstPart
      return [Request(url: url.secret, body: try part.json(), eventIDs: part.eventIDs)]
    case .teams: return try one(adaptiveCard)
    case .discord:
      let content = text(within: 2_000, after: tag + " ") {
        "\\*_~`|<>[]#@".unicodeScalars.contains($0) ? "\\\($0)" : nil
      }
      // Without `wait`, Discord reports success for a message that it has dropped.
      let target =
        url.secret.contains("wait=") ? url.secret : url.secret + (url.secret.contains("?") ? "&" : "?") + "wait=true"
      return try one(["content": .text(content), "allowed_mentions": ["parse": []]], to: target)
    case .googleChat:
      return try one(["text": .text(text(within: 4_000, after: tag + " ") { $0 == "<" ? "<\u{200b}" : nil })])
    case .ntfy:
      // JSON goes to the server's root, and names the topic itself.
      let address = url.secret.prefix { $0 != "?" }
      let topic = address.split(separator: "/").dropFirst(2).last ?? ""
      let root = url.secret[..<(topic.isEmpty ? address.endIndex : topic.startIndex)] + url.secret[address.endIndex...]
      let first = notice.events[0]
      return try one(
        [
          "topic": .text(String(topic)), "title": .text(summary),
          "message": .text(text(within: 4_000, after: "") { _ in nil }),
          "priority": .number(first.status != .firing ? 3 : first.isCritical ? 5 : 4),
        ], to: String(root))
    case .alertmanager:
      return try one(
        .list(notice.events.map { alert($0, age: max(0, now &- $0.unixNanoseconds), now: receiverNow ?? now) }))
    case .pagerDuty:
      return try notice.summingMoves.movesLast.prefix(Self.maximumEventCount).flatMap {
        try pages($0, url.secret, key: key)
      }
    }
  }

  /// Lists fewer events until the text fits, so that it still counts the others.
  private func text(within byteCount: Int, after start: String, escape: (Unicode.Scalar) -> String?) -> String {
    var text = ""
    for limit in (1...Notice.maximumLineCount).reversed() {
      text = Self.replacing(start + lines(limit: limit).joined(separator: "\n"), by: escape)
      if text.utf8.count <= byteCount { break }
    }
    return Self.cut(text, to: byteCount)
  }

  /// Teams reads no markdown in a `TextRun`.
  private var adaptiveCard: JSONValue {
    let blocks = ([tag] + lines).map { line -> JSONValue in
      ["type": "RichTextBlock", "inlines": [["type": "TextRun", "text": .text(line)]]]
    }
    let card: JSONValue = [
      "$schema": "http://adaptivecards.io/schemas/adaptive-card.json", "type": "AdaptiveCard", "version": "1.2",
      "body": .list(blocks),
    ]
    return [
      "type": "message", "attachments": [["contentType": "application/vnd.microsoft.card.adaptive", "content": card]],
    ]
  }

  /// Alertmanager ends an alert that is not repeated. Afloat sends changes only, so a problem lasts until its recovery comes.
  private func alert(_ event: AlertEvent, age: Int64, now: Int64) -> JSONValue {
    let lifetime: TimeSpan =
      switch event.status {
      case .firing: .seconds(365 * 24 * 3_600)
      case .moved, .test: .seconds(600)
      // Alertmanager notifies nobody of an alert that has ended already.
      case .resolved: event.wasMissed ? .seconds(600) : .zero
      }
    var labels: [String: JSONValue] = [
      "alertname": .text("afloat_\(event.kind)"), "cluster": .text(origin), "subject": .text(event.subject),
      "severity": .text(event.severity),
    ]
    labels["to"] = event.to.map(JSONValue.text)
    return [
      "labels": .object(labels), "annotations": ["summary": .text(event.text)],
      "startsAt": Self.time(max(0, now - age)), "endsAt": Self.time(now + lifetime.nanoseconds),
    ]
  }

  /// PagerDuty takes one event in each request. A move has no end, so it is a change event, which pages nobody.
  private func pages(_ event: AlertEvent, _ url: String, key: String) throws -> [Request] {
    var payload: [String: JSONValue] = [
      "summary": .text(Self.cut("\(tag) \(event.text)", to: 1_024)), "source": .text(origin),
      "timestamp": Self.time(event.unixNanoseconds),
    ]
    if event.status == .moved {
      let change: JSONValue = ["routing_key": .text(key), "payload": .object(payload)]
      return [
        Request(
          url: url.replacing("/v2/enqueue", with: "/v2/change/enqueue"), body: try change.encoded,
          eventIDs: event.coveredIDs)
      ]
    }
    payload["severity"] = .text(event.severity)
    payload["class"] = .text(event.kind)
    let problem = "afloat-" + String(StableHash.hash("\(origin) \(event.kind) \(event.subject)"), radix: 16)
    let isOver: Bool = event.status == .test || event.wasMissed
    let actions: [String] = event.status == .firing ? ["trigger"] : isOver ? ["trigger", "resolve"] : ["resolve"]
    return try actions.map { action in
      let body: JSONValue = [
        "routing_key": .text(key), "event_action": .text(action), "dedup_key": .text(problem),
        "payload": .object(payload),
      ]
      return Request(url: url, body: try body.encoded, eventIDs: action == actions.last ? [event.id] : [])
    }
  }

  private static func time(_ unixNanoseconds: Int64) -> JSONValue {
    .text(APITime(unixNanoseconds: unixNanoseconds).description)
  }

  private static func replacing(_ text: String, by replacement: (Unicode.Scalar) -> String?) -> String {
    text.unicodeScalars.map { replacement($0) ?? String($0) }.joined()
  }

  /// Bytes are never fewer than the characters that services count.
  private static func cut(_ text: String, to byteCount: Int) -> String {
    guard text.utf8.count > byteCount else { return text }
    return String(decoding: text.utf8.prefix(byteCount - 8), as: UTF8.self) + " ..."
  }
}

extension JSONValue {
  fileprivate var encoded: String {
    get throws {
      let encoder = JSONEncoder()
      encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
      return String(decoding: try encoder.encode(self), as: UTF8.self)
    }
  }
}

extension AlertEvent {
  fileprivate var severity: String {
    status == .moved || status == .test ? "info" : isCritical ? "critical" : "warning"
  }
}

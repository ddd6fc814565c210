// The receivers of alerts in words for operators, always without the secrets in their URLs.

internal import Alerts

extension Configuration {
  /// One line for each receiver.
  package var alertSummary: [String] {
    alerts.map { "alerts to \($0.name): \($0.kinds.map(\.rawValue).joined(separator: ", "))" }
  }

  func alertFileWarnings(_ exists: (String) -> Bool) -> [String] {
    var warnings: [String] = []
    for receiver in alerts {
      for path in receiver.files where !exists(path) {
        warnings.append("alerts to \(receiver.name) need \(path), which does not exist on this node")
      }
    }
    return warnings
  }

  func alertWarnings(_ fault: (String) -> String?) -> [String] {
    alerts.compactMap { receiver in
      switch receiver.way {
      case .program(let path): fault(path).map { "alert program \(path): \($0)" }
      case .sendmail(let to, let path):
        fault(path).map {
          "alerts to \(to) need \(path): \($0) (install a mail server, or add `smtp: HOST` to the receiver)"
        }
      case .smtp, .webhook, .webhookFile: nil
      }
    }
  }
}

extension Receiver {
  /// The files that a node reads to send an alert.
  var files: [String] {
    var paths: [String?] = [authoritiesFile, keyFile]
    if case .webhookFile(let path) = way { paths.append(path) }
    if case .smtp(_, let relay) = way { paths.append(relay.passwordFile) }
    return paths.compactMap(\.self)
  }
}

extension FileText {
  /// As `shown`, with the URLs of webhooks cut after their host, also in lines that are commented out.
  package static func shownWithoutSecrets(_ bytes: [UInt8]) -> String {
    var text = shown(bytes)
    guard text.contains("webhook") else { return text }
    var urls = text.split(separator: "webhook").dropFirst().compactMap { rest in
      WebhookURL(
        String(
          rest.drop { ":\"'".contains($0) || $0.isWhitespace }.prefix { !"\"',}".contains($0) && !$0.isWhitespace }))
    }
    for receiver in (try? Configuration.parse(bytes, file: "afloat.yaml"))?.alerts ?? [] {
      guard case .webhook(let url) = receiver.way else { continue }
      guard text.contains(url.secret) else {
        return
          "# This file is not shown: a secret webhook URL is written with YAML escapes, so it cannot be redacted.\n"
      }
      urls.append(url)
    }
    for url in urls.sorted(by: { $0.secret.count > $1.secret.count }) where !url.description.hasPrefix(url.secret) {
      text = text.replacing(url.secret, with: url.description)
    }
    return text
  }
}

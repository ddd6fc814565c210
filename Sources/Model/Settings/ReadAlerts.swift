// `alerts:` – the receivers. No error quotes a value that may be a webhook's URL or a password.

import Alerts
import Primitives

extension Reader {
  private static let alertKeys = Keys([
    "on", "mail", "webhook", "run", "name", "timeout", "from", "sendmail", "smtp", "ca", "format", "key",
  ])
  private static let relayKeys = Keys(["server", "tls", "user", "password"])
  private static let alertShape = "{mail: ops@example.org}"

  func alerts(_ field: Field) -> [Receiver] {
    guard !field.isEmpty, let entries = list(field, orOne: true, item: Self.alertShape) else { return [] }
    var all: [Receiver] = []
    for entry in entries {
      for var receiver in receivers(entry) {
        guard all.count < Receiver.maximumCount else {
          add(entry.position, "\(field.path) has too many receivers", "at most \(Receiver.maximumCount) are supported")
          return all
        }
        if all.contains(where: { $0.id == receiver.id }) {
          add(
            entry.position, "\(entry.path): \(receiver.name) is listed twice",
            "keep one entry, and list all its alert kinds under `on:`")
        }
        if all.contains(where: { $0.name == receiver.name }) { receiver.name += "#\(all.count + 1)" }
        all.append(receiver)
      }
    }
    return all
  }

  /// Each mail address is a receiver of its own, so a refused address does not hold up the others.
  private func receivers(_ entry: Field) -> [Receiver] {
    let problemCount = problems.count
    let fields = entry.text == nil ? self.fields(entry, Self.alertKeys, shape: Self.alertShape) : nil
    let ways = ["mail", "webhook", "run"].compactMap { fields?[$0] }
    guard let fields, ways.count == 1 else {
      if problems.count == problemCount {
        add(
          entry.position, "\(entry.path) needs exactly one of the keys mail, webhook and run",
          "write one entry per receiver, for instance \(Self.alertShape)")
      }
      return []
    }
    refuseIdleKeys(fields)
    let found: [Receiver?] =
      switch ways[0].name {
      case "mail": mailReceivers(ways[0], fields)
      case "webhook": [webhook(ways[0], fields)]
      default:
        [
          absolutePath(ways[0], example: "/usr/local/bin/page").map {
            Receiver(name: $0, destination: $0, way: .program($0))
          }
        ]
      }
    let (kinds, name) = (fields["on"].map(alertKinds), self.name(fields["name"], "receiver"))
    let timeout = duration(fields["timeout"], .seconds(1) ... .seconds(60), example: "10s")
    let (from, authorities) = (fields["from"].flatMap(mailAddress), text(fields["ca"], "a path", example: "ca.pem"))
    return found.compactMap {
      guard var receiver = $0 else { return nil }
      receiver.name = name ?? receiver.name
      receiver.kinds = kinds ?? receiver.kinds
      receiver.timeout = timeout ?? receiver.timeout
      receiver.from = from
      receiver.authoritiesFile = authorities.map { LoadedConfiguration.resolve($0, besides: file) }
      return receiver
    }
  }

  private func refuseIdleKeys(_ fields: Fields) {
    let needs = [
      ("from", ["mail"]), ("sendmail", ["mail"]), ("smtp", ["mail"]), ("ca", ["webhook", "smtp"]),
      ("format", ["webhook"]), ("key", ["format"]),
    ]
    for (key, others) in needs {
      guard let field = fields[key], others.allSatisfy({ fields[$0] == nil }) else { continue }
      add(field.keyPosition, "\(field.path) has no effect without \(others.joined(separator: " or "))", "remove it")
    }
    if let field = fields["sendmail"], fields["smtp"] != nil {
      add(field.keyPosition, "\(fields.path) has both sendmail and smtp", "keep one")
    }
  }

  private func alertKinds(_ field: Field) -> [AlertKind] {
    guard let items = list(field, orOne: true, item: "critical, vip_moved") else { return [] }
    if items.isEmpty {
      add(field.position, "\(field.path) is empty", "list the alert kinds to send, or remove `on:` to send all kinds")
    }
    let words = AlertKind.allCases.map(\.rawValue)
    for item in items where !words.contains(item.text ?? "") {
      let nearest = Spelling.nearest(to: item.text ?? "", among: words).map { "did you mean \"\($0)\"?" }
      add(
        item.position, "\(item.path) cannot be \(item.value.kind)",
        nearest ?? "choose from \(words.joined(separator: ", "))")
    }
    return AlertKind.allCases.filter { kind in items.contains { $0.text == kind.rawValue } }
  }

  private func webhook(_ field: Field, _ fields: Fields) -> Receiver? {
    let formats: KeyValuePairs<String, WebhookFormat> = [
      "json": .json, "teams": .teams, "discord": .discord, "google_chat": .googleChat, "pagerduty": .pagerDuty,
      "alertmanager": .alertmanager, "ntfy": .ntfy,
    ]
    let format = choice(fields["format"], formats, meant: ["slack": "json", "mattermost": "json"]) ?? .json
    let keyFile = fields["key"].flatMap(alertSecretFile)
    if format == .pagerDuty, keyFile == nil {
      add(
        (fields["key"] ?? field).position, "\(fields.path) needs PagerDuty's integration key in a file",
        "add `key: file:pagerduty.key`")
    } else if format != .pagerDuty, let key = fields["key"], fields["format"] != nil {
      add(key.keyPosition, "\(key.path) has no effect without format: pagerduty", "remove it")
    }
    // All services of PagerDuty share one URL.
    var receiver = webhook(field, suffix: fields["key"]?.text ?? "")
    receiver?.format = format
    receiver?.keyFile = keyFile
    return receiver
  }

  private func webhook(_ field: Field, suffix: String) -> Receiver? {
    let text = field.text ?? ""
    if let path = alertSecretFile(field) {
      return Receiver(name: text, destination: text + suffix, way: .webhookFile(path))
    }
    if let url = WebhookURL(text) { return Receiver(name: url.host, destination: text + suffix, way: .webhook(url)) }
    add(
      field.position, "\(field.path) is not a URL",
      "write https://HOST/PATH in at most \(WebhookURL.maximumByteCount) ASCII characters without spaces, or file:PATH")
    return nil
  }

  private func alertSecretFile(_ field: Field) -> String? {
    guard let text = field.text, text.hasPrefix("file:"), text.utf8.count > 5, !text.utf8.contains(0) else {
      return nil
    }
    return LoadedConfiguration.resolve(String(text.dropFirst(5)), besides: file)
  }

  private func mailReceivers(_ field: Field, _ fields: Fields) -> [Receiver?] {
    guard let items = list(field, orOne: true, item: "ops@example.org") else { return [] }
    if items.isEmpty { add(field.position, "\(field.path) is empty", "name an address") }
    let usual = "/usr/sbin/sendmail"
    let program = fields["sendmail"].flatMap { absolutePath($0, example: usual) } ?? usual
    let relay = fields["smtp"].flatMap(mailRelay)
    return items.compactMap(mailAddress).map { to in
      Receiver(name: to, destination: to, way: relay.map { .smtp(to: to, $0) } ?? .sendmail(to: to, program: program))
    }
  }

  /// The address becomes an argument of sendmail and a header, so it is never an option, a file or a pipe.
  private func mailAddress(_ field: Field) -> String? {
    let text = field.text ?? ""
    let parts = text.split(separator: "@", omittingEmptySubsequences: false)
    guard parts.count <= 2, !parts.contains(""), text.utf8.count <= 254, !text.hasPrefix("-"),
      text.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "@.+-_='".contains($0)) })
    else {
      add(
        field.position, "\(field.path) is not a mail address",
        "write a bare address such as ops@example.org; use a YAML list for several recipients")
      return nil
    }
    return text
  }

  private func mailRelay(_ field: Field) -> Receiver.Relay? {
    if field.text != nil { return mailServer(field) }
    guard let fields = self.fields(field, Self.relayKeys, shape: "{server: mail.example.org:587}"),
      var relay = required(fields, "server", "for instance mail.example.org:587", mailServer)
    else { return nil }
    if fields["user"] != nil || fields["password"] != nil {
      relay.user = required(fields, "user", "the SMTP user name") { text($0, "a name", example: "afloat") }
      relay.passwordFile = required(fields, "password", "for instance file:smtp.password") { password -> String? in
        if let path = alertSecretFile(password) { return path }
        add(
          password.position, "\(password.path) must be file:PATH, not the password itself",
          "for instance file:smtp.password")
        return nil
      }
      if relay.security == .plain { relay.security = .startTLS }
    }
    let choices: KeyValuePairs<String, Receiver.Relay.Security> = [
      "starttls": .startTLS, "implicit": .implicit, "none": .plain,
    ]
    relay.security = choice(fields["tls"], choices, meant: ["yes": "starttls", "no": "none"]) ?? relay.security
    if relay.user != nil, relay.security == .plain {
      add(field.keyPosition, "\(field.path) would send the password in clear text", "remove tls: none")
    }
    return relay
  }

  private func mailServer(_ field: Field) -> Receiver.Relay? {
    guard let (host, port) = WebhookURL.split(authority: field.text ?? "") else {
      add(field.position, "\(field.path) is not HOST or HOST:PORT", "for instance mail.example.org:587")
      return nil
    }
    return Receiver.Relay(
      server: "\(host):\(port ?? 25)", security: port == 465 ? .implicit : port == 587 ? .startTLS : .plain)
  }
}

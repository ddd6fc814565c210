// `log.access`: the destination, the format, and the syslog header.

import Control
import Primitives
import Templates

extension Reader {
  private static let facilities: KeyValuePairs<String, Int> = [
    "kern": 0, "user": 1, "mail": 2, "daemon": 3, "auth": 4, "syslog": 5, "lpr": 6, "news": 7, "uucp": 8, "cron": 9,
    "auth2": 10, "ftp": 11, "ntp": 12, "audit": 13, "alert": 14, "cron2": 15, "local0": 16, "local1": 17, "local2": 18,
    "local3": 19, "local4": 20, "local5": 21, "local6": 22, "local7": 23,
  ]
  private static let longestTag: Int = 32
  private static let longestCapture: Int = 1_024

  private func syslogHost(_ url: String, _ field: Field) -> AccessLogConfiguration.Target? {
    var host = url.hasPrefix("syslog://") ? url.dropFirst(9) : ""
    if host.hasSuffix("/") { host.removeLast() }
    var port: UInt16? = 514
    if !host.hasSuffix("]"), let colon = host.lastIndex(of: ":") {
      (host, port) = (host[..<colon], Endpoint.parsePort(host[colon...].dropFirst()))
    }
    let address = Endpoint("\(host == "localhost" ? "127.0.0.1" : host):1")?.address
    guard let port, address != nil || HostName.isValid(host) else {
      wrongType(
        field, "syslog://HOST or syslog://HOST:PORT", example: "syslog://192.0.2.9:514 or syslog://[2001:db8::9]")
      return nil
    }
    return .remote(host: address?.description ?? String(host), port: port)
  }

  func accessLog(_ field: Field) -> AccessLogConfiguration? {
    let shape = "{to: /var/log/afloat/access.log, format: combined}"
    guard let fields = self.fields(field, Keys(["to", "format", "only", "tag", "facility", "capture"]), shape: shape)
    else { return nil }
    let formats: KeyValuePairs<String, AccessLogConfiguration.Format> = [
      "combined": .combined, "json": .json, "hap": .hap,
    ]
    var log = AccessLogConfiguration(target: .standardOutput)
    if let format = fields["format"], case .mapping = format.value.content {
      (log.format, log.template) = (.template, template(format, for: .log))
    } else {
      log.format = choice(fields["format"], formats, besides: ["{template: TEXT}"]) ?? .combined
    }
    log.onlyErrors = choice(fields["only"], ["errors": true]) ?? false
    log.tag = fields["tag"].flatMap(syslogTag) ?? log.tag
    log.facility = choice(fields["facility"], Self.facilities) ?? log.facility
    if let field: Field = fields["capture"] { captures(field, into: &log) }
    guard let to = fields["to"] else {
      if !fields.isEmpty {
        add(field.keyPosition, "\(field.path) has no destination", "set `to:` to a file path, stdout, syslog or none")
      }
      return nil
    }
    guard let target = logTarget(to) else { return nil }
    log.target = target
    return log
  }

  private func syslogTag(_ field: Field) -> String? {
    if let tag: String = field.text, tag.utf8.count <= Self.longestTag, NodeName.isValid(tag) { return tag }
    wrongType(field, "at most \(Self.longestTag) letters, digits, hyphens, underscores or dots", example: "haproxy")
    return nil
  }

  private func captures(_ field: Field, into log: inout AccessLogConfiguration) {
    let shape: String = "{request: {Host: 64}, response: {Content-Type: 32}}"
    guard log.format == .hap else {
      return add(field.keyPosition, "\(field.path) needs the format hap", "in a template, write {header.NAME}")
    }
    var (captures, template): ([AccessLogConfiguration.Capture], String) = ([], "")
    for (listener, entry) in named(field, "listener", maximum: Template.maximumValueCount, shape: "web: \(shape)") ?? []
    {
      let sides: Fields? = fields(entry, Keys(["request", "response"]), shape: shape)
      for (side, placeholder) in [("request", Placeholder.header), ("response", .responseHeader)] {
        let headers = sides?[side].flatMap {
          named($0, "header", maximum: Template.maximumValueCount, shape: "Host: 64")
        }
        for (name, length) in headers ?? [] {
          captures.append(.init(listener: listener, length: integer(length, 1...Self.longestCapture) ?? 1))
          template += "{\(placeholder.rawValue)\(name)}"
        }
      }
    }
    guard (try? Template(template, for: .log)) != nil else {
      return add(
        field.keyPosition, "\(field.path) has too many headers", "at most \(Template.maximumValueCount) are supported")
    }
    (log.capture, log.template) = (captures, template)
  }

  private func logTarget(_ to: Field) -> AccessLogConfiguration.Target? {
    switch to.text {
    case "none": return nil
    case "stdout": return .standardOutput
    case "syslog": return .syslog
    case let url? where url.hasPrefix("syslog:"):
      return syslogHost(url, to)
    case let path? where path.hasPrefix("/") && !path.hasSuffix("/") && !path.utf8.contains(0):
      return .file(path)
    default:
      let file = "write the absolute path of a file, for instance /var/log/afloat/access.log"
      let nearest = to.text.flatMap { Spelling.nearest(to: $0, among: ["none", "stdout", "syslog"]) }
      add(
        to.position, "\(to.path) cannot be \(to.value.kind)",
        nearest.map { "did you mean \"\($0)\"?" }
          ?? "choose from none, stdout, syslog, or \(file)")
      return nil
    }
  }
}

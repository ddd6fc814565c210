// An operator's own format of the access log. A template that begins with a brace is JSON, and its values are escaped for that.

internal import Control
internal import HTTP1
internal import Routing
internal import Templates

final class LogTemplate {
  /// Of any value that is a number, an address, a time or an id, and the line's end.
  private static let largestPlainValue = 256

  private let memory = RecordMemory()
  private let parts: [TemplatePart]
  private let isJSON: Bool

  init(_ text: String) {
    // The snapshot has been made of the same text.
    parts = (try? memory.template(text, for: .log)) ?? []
    isJSON = text.hasPrefix("{{")
  }

  func write(_ record: LogRecord, _ texts: LogTexts, _ microsecond: UInt64, _ line: LogLine, to buffer: inout LogBuffer)
  {
    for part in parts {
      buffer.makeRoom(part.text.count + Self.largestPlainValue)
      switch part.placeholder {
      case nil: buffer.append(part.text)
      case .source: buffer.append(record.address)
      case .sourcePort: buffer.append(decimal: UInt64(record.port))
      case .requestID: line.id(record, texts, &buffer)
      case .time: line.universalTime(microsecond, &buffer)
      case .localTime: line.localTime(&buffer)
      case .unixMilliseconds: buffer.append(decimal: (record.began &+ line.unixOffset) / 1_000_000)
      case .status:
        if record.status == 0 { buffer.append(noNumber) } else { buffer.append(decimal: UInt64(record.status)) }
      case .duration: buffer.append(milliseconds: record.total)
      case .headTime: span(record.head, &buffer)
      case .queueTime: span(record.queue, &buffer)
      case .connectTime: span(record.connect, &buffer)
      case .firstByteTime: span(record.firstByte, &buffer)
      case .bytesIn: buffer.append(decimal: record.bytesIn)
      case .bytesOut: buffer.append(decimal: record.bytesOut)
      case .bodyBytes: buffer.append(decimal: max(0, record.bytesOut - Int64(record.headOut)))
      case .retries: buffer.append(decimal: UInt64(record.retries))
      case .end: buffer.append(record.ending.words)
      case .endCode: buffer.append(record.ending.letters)
      case .port, .localPort:
        // JSON allows no leading zeros.
        let digits = (SavedValues(texts.values)[part] ?? .empty).drop { $0 == UInt8(ascii: "0") }.prefix(8)
        buffer.append(digits.isEmpty ? Text(noNumber) : Text(rebasing: digits))
      case .listener: escape(texts.listener, &buffer)
      case .route: escape(texts.route, &buffer)
      case .pool: escape(texts.pool, &buffer)
      case .server: escape(texts.server, &buffer)
      case .request: escape(texts.line, &buffer)
      case .query where !part.text.isEmpty:
        if let query = SavedValues(texts.values)[part], !query.isEmpty { escape(query, &buffer) }
      default: escape(SavedValues(texts.values)[part] ?? .empty, &buffer)
      }
    }
  }

  /// The format `hap` has one pair of braces for the request's captured headers, and one for the response's.
  func write(_ captures: [AccessLogConfiguration.Capture], _ texts: LogTexts, to buffer: inout LogBuffer) {
    buffer.makeRoom(
      LogBuffer.largestEscape * (texts.line.count + captures.reduce(0) { $0 + $1.length + 1 }) + Self.largestPlainValue)
    var current: Placeholder?
    for (capture, part) in zip(captures, parts) where capture.listener.utf8.elementsEqual(texts.listener) {
      buffer.append(current == nil ? " {" : current == part.placeholder ? "|" : "} {")
      current = part.placeholder
      let value: Text = SavedValues(texts.values)[part] ?? .empty
      buffer.append(marked: Text(rebasing: value.prefix(capture.length)), isCaptured: true)
    }
    if current != nil { buffer.append("}") }
  }

  private var noNumber: StaticString { isJSON ? "null" : "-" }

  private func span(_ span: UInt32, _ buffer: inout LogBuffer) {
    if span == notReached { buffer.append(noNumber) } else { buffer.append(milliseconds: UInt64(span)) }
  }

  private func escape(_ value: Text, _ buffer: inout LogBuffer) {
    buffer.makeRoom(LogBuffer.largestEscape * value.count + Self.largestPlainValue)
    if isJSON { buffer.append(jsonContent: value) } else { buffer.append(escaped: value.isEmpty ? Text("-") : value) }
  }
}

extension Placeholder {
  /// The workers save the values of all others.
  var isInLogRecord: Bool {
    stage == .log
      || [.source, .sourcePort, .requestID, .unixMilliseconds, .status, .listener, .route, .pool, .server].contains(
        self)
  }
}

// The request to an authentication server. It describes the client's request exactly as the routes have read it.

internal import HTTP1
internal import Templates

extension RouteRequest {
  /// Writes a whole head without a body. It takes at most four times the client's head, the target, and 512 bytes.
  package func writeForwardAuth(target: Text, isSecure: Bool, to output: inout TextOutput) {
    output.append("GET ")
    output.append(target)
    output.append(" HTTP/1.1\r\nHost: ")
    writeAuthority(to: &output)
    output.append("\r\nX-Forwarded-Method: ")
    output.append(Text(start: bytes + Int(head.start), count: Int(head.methodByteCount)))
    output.append(isSecure ? "\r\nX-Forwarded-Proto: https" : "\r\nX-Forwarded-Proto: http")
    output.append("\r\nX-Forwarded-Host: ")
    writeAuthority(to: &output)
    output.append("\r\nX-Forwarded-Uri: ")
    writePath(to: &output)
    path.writeQuery(of: bytes, to: &output)
    output.append("\r\nX-Forwarded-For: ")
    output.append(source)
    output.append("\r\nX-Real-IP: ")
    output.append(source)
    output.append("\r\n")
    for field in HeadFields(head, of: bytes, scratch: scratch) where !Self.isWithheld(field) {
      output.append(field.line)
    }
    output.append("\r\n")
  }

  /// The server redirects to this path after the sign-in, so "%2F" stays unless it hides an empty or a dot segment.
  private func writePath(to output: inout TextOutput) {
    let sent = path.sent.text(of: bytes)
    guard !sent.isEmpty, PercentDecoded(sent).elementsEqual(path.text) else {
      return output.append(path.text.isEmpty ? Text("/") : path.text, encoding: .path)
    }
    var position = 0
    for place in path.text.indices {
      let wasEncoded = sent[position] == UInt8(ascii: "%")
      output.append(
        Text(rebasing: path.text[place...place]),
        encoding: wasEncoded && Text("/+;").contains(path.text[place]) ? .component : .path)
      position += wasEncoded ? 3 : 1
    }
  }

  private func writeAuthority(to output: inout TextOutput) {
    for byte in host.name.text(of: bytes) { output.append(lowercase(byte)) }
    if !host.port.isEmpty { output.append(":") }
    output.append(host.port.text(of: bytes))
  }

  /// Fields that describe the request differently, or that belong to its body or to the application's resource.
  private static func isWithheld(_ field: HeadField) -> Bool {
    let names: [10 of StaticString] = [
      "host", "forwarded", "x-forwarded-", "x-original-", "x-real-ip", "content-", "expect", "trailer", "if-", "range",
    ]
    return names.indices.contains { field.resembles(Text(names[$0])) }
  }
}

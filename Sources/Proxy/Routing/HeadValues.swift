// The values of the placeholders that come from a request's head.

package import HTTP1
package import Patterns
internal import Templates

package struct HeadValues {
  private let head: RequestHead
  private let bytes: Bytes
  private let scratch: HeadScratch?
  private let isSecure: Bool
  /// The route's `path_regex` with its groups, and the path that it matched.
  package var groups: (patterns: UnsafeBufferPointer<Pattern>, path: Text, matcher: PatternMatcher)?

  /// With the `scratch` of the parse, only headers that a server would get have a value.
  package init(_ head: RequestHead, of bytes: Bytes, scratch: HeadScratch?, isSecure: Bool) {
    (self.head, self.bytes, self.scratch, self.isSecure) = (head, bytes, scratch, isSecure)
  }

  package func write(_ part: TemplatePart, to output: inout TextOutput) {
    if part.placeholder == .host {
      for byte in TargetHost(head, of: bytes).name.text(of: bytes) { output.append(lowercase(byte)) }
      return
    }
    let value = self[part]
    // A target in absolute form may lack its path.
    if part.placeholder == .uri || part.placeholder == .path, value?.first != 47 { output.append("/") }
    if let value { output.append(value, encoding: part.encoding) }
  }

  private subscript(part: TemplatePart) -> Text? {
    let target = head.flags.contains(.asteriskForm) ? Text("") : head.path.text(of: bytes)
    var query = target
    let path = query.take(upTo: "?")
    switch part.placeholder {
    case .scheme: return Text(isSecure ? "https" : "http")
    case .authority: return head.host.text(of: bytes)
    case .port:
      let port = TargetHost(head, of: bytes).port
      return port.isEmpty ? Text(isSecure ? "443" : "80") : port.text(of: bytes)
    case .method: return Text(start: bytes + Int(head.start), count: Int(head.methodByteCount))
    case .uri: return target
    case .path: return path
    case .query: return query
    case .header: return header(part.text)
    case .parameter: return QueryValues(named: part.text, in: query).first { _ in true }
    case .cookie: return head.value(ofCookie: CookieName(part.text), in: bytes)?.text(of: bytes)
    case .group: return group(Int(part.text[0]) - 48)
    default: return nil
    }
  }

  private func header(_ name: Text) -> Text? {
    guard let scratch else { return HeadFields(head, of: bytes).first { $0.name.spells(name) }?.value }
    var values = PassedFieldValues(named: name, in: head, scratch: scratch)
    return values.next(bytes)?.text(of: bytes)
  }

  private func group(_ number: Int) -> Text? {
    guard let groups else { return nil }
    for pattern in groups.patterns {
      if let text = groups.matcher.group(number, of: pattern, in: groups.path) { return text }
    }
    return nil
  }
}

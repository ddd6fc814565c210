// Targets that routes write: another prefix for servers, and where a redirect leads. What a client sent appears in them only
// in an encoded form, so it can neither end a line nor turn a redirect to another site.

internal import HTTP1
package import Templates

/// `rewrite: {prefix: {from: /api, to: /}}`.
package struct PrefixRewrite: @unchecked Sendable {
  // Unchecked: the texts are never written.
  let from: Text
  let to: Text

  package init(from: Text, to: Text) {
    self.from = from
    self.to = to
  }

  package func applies(to path: TargetPath) -> Bool { PathPrefix.holds(from, of: path.text) }

  /// Whether the rest of the path reaches the server as it was sent.
  @inline(__always)  // once per rewritten request
  package func keepsSpelling(of path: TargetPath, in bytes: UnsafePointer<UInt8>) -> Bool {
    !path.hasDots && PathPrefix.holds(from, of: path.sent.text(of: bytes))
  }

  /// An upper bound of what `write` writes.
  package func writtenByteBound(_ path: TargetPath) -> Int {
    to.count &+ 2 &+ max(path.sent.count, path.text.count &* 3) &+ path.query.count
  }

  /// Writes the target for the server: the part of the path behind `from` as it was sent, if `from` was sent literally and
  /// there are no "." or ".." segments; else the path that was matched, encoded anew. Returns the byte count; 0: the path
  /// does not start with `from`, the target stays.
  package func write(_ path: TargetPath, of bytes: UnsafePointer<UInt8>, to destination: UnsafeMutablePointer<UInt8>)
    -> Int
  {
    if !PathPrefix.holds(from, of: path.text) { return 0 }
    var output = TextOutput(destination, capacity: writtenByteBound(path))
    output.append(to)
    let sent = Text(start: bytes + path.sent.offset, count: path.sent.count)
    if keepsSpelling(of: path, in: bytes) {
      output.appendRest(Text(rebasing: sent[from.count...]), encoding: .none)
    } else {
      output.appendRest(Text(rebasing: path.text[from.count...]), encoding: .path)
    }
    path.writeQuery(of: bytes, to: &output)
    return output.count
  }

  /// The same for a file's path: decoded, without query. Returns the byte count, that of the whole path where `from` does not
  /// match.
  package func writeDecoded(_ path: TargetPath, to destination: UnsafeMutablePointer<UInt8>) -> Int {
    var output = TextOutput(destination, capacity: writtenByteBound(path))
    if PathPrefix.holds(from, of: path.text) {
      output.append(to)
      output.appendRest(Text(rebasing: path.text[from.count...]), encoding: .none)
    } else {
      output.append(path.text)
    }
    return output.count
  }
}

extension TargetPath {
  /// Writes the target with "/" behind its path, where a directory's index is.
  package func writeDirectory(of bytes: UnsafePointer<UInt8>, to output: inout TextOutput) {
    output.append(sent.text(of: bytes), encoding: .sent)
    output.append("/")
    writeQuery(of: bytes, encoding: .sent, to: &output)
    output.joinLeadingSlashes()
  }

  /// With its "?", if there is one.
  package func writeQuery(of bytes: UnsafePointer<UInt8>, encoding: ValueEncoding = .none, to output: inout TextOutput)
  {
    if !hasQuery { return }
    output.append("?")
    output.append(query.text(of: bytes), encoding: encoding)
  }
}

package enum LocationPrefix {
  /// The part of a `Location` behind the prefix. Nil if it has another beginning, or the prefix ends inside a name.
  package static func rest(of location: Text, behind prefix: Text) -> Text? {
    guard location.starts(with: prefix), !location.starts(with: Text("//")) else { return nil }
    let rest = Text(rebasing: location.dropFirst(prefix.count))
    return prefix.last == 47 || rest.first.map(Text("/?#").contains) != false ? rest : nil
  }

  /// `output` holds the new prefix.
  package static func append(_ rest: Text, to output: inout TextOutput) {
    if rest.first.map(Text("?#").contains) == true { return output.append(rest, encoding: .sent) }
    output.appendRest(rest, encoding: .sent)
    output.joinLeadingSlashes()
  }
}

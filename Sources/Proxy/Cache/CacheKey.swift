// The name of a page in the store. Keys are compared whole, so a collision of hashes never mixes pages up.
//
//   route (8 bytes)  port (2 bytes)  scheme (1 byte)  Host LF  target LF  further lines

internal import HTTP1
internal import Primitives
package import Routing

package struct CacheKey {
  /// A request with a longer key has no copy.
  package static let largestByteCount: Int = 8 * 1024
  private static let hostOffset: Int = 11
  /// A page's two identifiers share these bits, which choose its shard.
  static let shardBitCount: Int = 3

  package let text: Text

  package init(_ text: Text) { self.text = text }

  /// `port` is 0 unless the local port may choose another application. True if the target has ignored parameters.
  package static func begin(
    _ rule: CacheRule, port: UInt16, isSecure: Bool, host: Text, target: Text, in output: inout TextOutput
  ) -> Bool {
    withUnsafeBytes(of: rule.route) { output.append($0.assumingMemoryBound(to: UInt8.self)) }
    withUnsafeBytes(of: port) { output.append($0.assumingMemoryBound(to: UInt8.self)) }
    output.append(isSecure ? 1 : 0)
    output.append(host)
    output.append(10)
    defer { output.append(10) }
    return rule.appendBare(target, to: &output)
  }

  package var url: String {
    var rest: Text = Text(rebasing: text[Self.hostOffset...])
    let (host, target): (Text, Text) = (rest.take(upTo: "\n"), rest.take(upTo: "\n"))
    return (text[Self.hostOffset - 1] == 1 ? "https://" : "http://")
      + String(decoding: Array(host) + target, as: UTF8.self)
  }

  /// The target is "/", without a query.
  var isStartPage: Bool {
    var rest: Text = Text(rebasing: text[Self.hostOffset...])
    _ = rest.take(upTo: "\n")
    return NameList.equal(rest.take(upTo: "\n"), "/")
  }

  /// Identifies the host and the target on all members, whatever the route, the scheme, the port and the spelling are.
  package var urlID: UInt64 {
    var rest: Text = Text(rebasing: text[Self.hostOffset...])
    let authority: Text = rest.take(upTo: "\n")
    let host: Slice<Text> = authority.prefix { $0 != UInt8(ascii: authority.first == UInt8(ascii: "[") ? "]" : ":") }
    var id: UInt64 = 0
    func add(_ byte: UInt8) { id = (id ^ UInt64(byte)) &* 0x100_0000_01b3 }
    for byte in host.dropLast(host.last == UInt8(ascii: ".") ? 1 : 0) { add(NameList.lowercased(byte)) }
    Self.decode(rest.take(upTo: "\n")[...], add)
    return StableHash.mix(id)
  }

  /// Identifies exactly this key on all members.
  package var id: UInt64 {
    let own: UInt64 = .max >> UInt64(Self.shardBitCount)
    return urlID & ~own | StableHash.hash(text.baseAddress!, text.count) & own
  }

  /// See `CacheRule.route`.
  package var route: UInt64 { UnsafeRawBufferPointer(text).loadUnaligned(as: UInt64.self) }

  /// See `begin`.
  package var port: UInt16 { UnsafeRawBufferPointer(text).loadUnaligned(fromByteOffset: 8, as: UInt16.self) }

  /// Whether a purge of this URL covers the page. Scheme and port do not count, nor does the query unless `target` has one.
  /// A `target` that ends in "*" covers all that begin so. `host` is in lower case, and may also be a forwarded host.
  package func isCovered(host: Text, target: Text) -> Bool {
    var rest: Text = Text(rebasing: text[Self.hostOffset...])
    let ownHost: Text = rest.take(upTo: "\n")
    let own: [UInt8] = Self.decoded(rest.take(upTo: "\n")[...])
    let isPrefix: Bool = target.last == UInt8(ascii: "*")
    let start: [UInt8] = Self.decoded(target.dropLast(isPrefix ? 1 : 0))
    guard own.starts(with: start), isPrefix || own.count == start.count || own[start.count] == UInt8(ascii: "?") else {
      return false
    }
    return Self.names(ownHost, host) || rest.indices.contains { Self.names(Text(rebasing: rest[$0...]), host) }
  }

  private static func decoded(_ target: Slice<Text>) -> [UInt8] {
    var bytes: [UInt8] = []
    decode(target) { bytes.append($0) }
    return bytes
  }

  /// Clients spell one page in several ways, such as %C3%A9 and %c3%a9.
  private static func decode(_ target: Slice<Text>, _ take: (UInt8) -> Void) {
    var rest: Slice<Text> = target
    while let byte = rest.popFirst() {
      let value: UInt8? = byte == 37 ? UInt8(String(decoding: rest.prefix(2), as: UTF8.self), radix: 16) : nil
      take(value ?? byte)
      if value != nil { rest = rest.dropFirst(2) }
    }
  }

  private static func names(_ text: Text, _ host: Text) -> Bool {
    guard NameList.begins(text, withLowercase: host) else { return false }
    let next: UInt8 = text.dropFirst(host.count).drop { $0 == UInt8(ascii: ".") }.first ?? 10
    return Text(":\n\",; ").contains(next)
  }
}

// The identity that a machine shows to the core in its TLS handshake. It is public; the pre-shared key that belongs to it is not.
//
//   afloat-invite-1 KEYID ROUND END NONCE LABEL,LABEL
//   afloat-server-1 KEYID NAME SERIAL

package import Primitives

package struct Invitation: Equatable, Sendable {
  package var round: Int
  /// Seconds since 1970.
  package var end: Int64
  package var nonce: String
  package var labels: [String]

  package init(round: Int, end: Int64, nonce: String, labels: [String]) {
    self.round = round
    self.end = end
    self.nonce = nonce
    self.labels = labels
  }

  /// The nonce of an invitation that replaces one server.
  package static func nonce(replacing serial: Serial) -> String { "r" + serial.description.prefix(11) }

  package func replaces(_ serial: Serial) -> Bool { nonce == Self.nonce(replacing: serial) }
}

package struct ZoneIdentity: Equatable, Sendable {
  package enum Holder: Equatable, Sendable {
    case invited(Invitation)
    case server(NodeName, Serial)
  }

  package static let maximumByteCount = 200
  private static let keyByteCount = 32

  /// Names the cluster's key from which the pre-shared key comes.
  package var keyID: String
  package var holder: Holder

  package init(keyID: String, _ holder: Holder) {
    self.keyID = keyID
    self.holder = holder
  }

  package var text: String {
    switch holder {
    case .invited(let it):
      "afloat-invite-1 \(keyID) \(it.round) \(it.end) \(it.nonce) \(it.labels.joined(separator: ","))"
    case .server(let name, let serial): "afloat-server-1 \(keyID) \(name) \(serial)"
    }
  }

  /// Accepts exactly the forms that `text` writes.
  package init?(_ bytes: some Collection<UInt8>) {
    guard bytes.count <= Self.maximumByteCount, bytes.allSatisfy({ (0x20...0x7e).contains($0) }) else { return nil }
    let words = bytes.split(separator: 0x20, omittingEmptySubsequences: false).map {
      String(decoding: $0, as: UTF8.self)
    }
    if words.count == 4, let name = NodeName(words[2]), let serial = Serial(words[3]) {
      self.init(keyID: words[1], .server(name, serial))
    } else if words.count == 6, let round = Int(words[2]), let end = Int64(words[3]) {
      let labels = words[5].split(separator: ",").map(String.init)
      guard labels.count <= ServerRecord.maximumLabelCount, labels.allSatisfy(NodeName.isValid) else { return nil }
      self.init(keyID: words[1], .invited(Invitation(round: round, end: end, nonce: words[4], labels: labels)))
    } else {
      return nil
    }
    guard text.utf8.elementsEqual(bytes) else { return nil }
  }

  /// The word that operators paste: key, identity, and two bytes that reveal a bad copy.
  package func token(key: [UInt8]) -> String {
    let bytes = key + text.utf8
    return Hexadecimal.text(bytes + Self.check(bytes))
  }

  /// Skips white space, which mails and terminals put into long words.
  package static func read(token: String) -> (identity: ZoneIdentity, key: [UInt8])? {
    guard let all = Hexadecimal.bytes(token.filter { !$0.isWhitespace }.lowercased()) else { return nil }
    let bytes = Array(all.dropLast(2))
    guard all == bytes + check(bytes), let identity = ZoneIdentity(bytes.dropFirst(keyByteCount)) else { return nil }
    return (identity, Array(bytes.prefix(keyByteCount)))
  }

  private static func check(_ bytes: [UInt8]) -> [UInt8] {
    let hash = StableHash.hash(bytes)
    return [UInt8(truncatingIfNeeded: hash >> 8), UInt8(truncatingIfNeeded: hash)]
  }
}

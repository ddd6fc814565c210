// One server in the register. Name and serial never change; of two writes to another part the later one wins.

package import Intents
package import Primitives

/// 128 bits that name one membership, as 32 hexadecimal digits. A server that joins again gets another serial.
package struct Serial: Codable, Hashable, Comparable, Sendable, CustomStringConvertible {
  // Swift 6.3 passes a 128-bit integer wrongly on the stack of an async call, in release builds for x86-64.
  private var high: UInt64 = 0
  private var low: UInt64 = 0

  package init(bytes: some Sequence<UInt8>) {
    for byte in bytes.prefix(16) { (high, low) = (high << 8 | low >> 56, low << 8 | UInt64(byte)) }
  }

  package init?(_ text: some StringProtocol) {
    guard let bytes = Hexadecimal.bytes(text), bytes.count == 16 else { return nil }
    self.init(bytes: bytes)
  }

  package var description: String {
    Hexadecimal.text([high, low].flatMap { withUnsafeBytes(of: $0.bigEndian) { Array($0) } })
  }

  package static func < (left: Serial, right: Serial) -> Bool { (left.high, left.low) < (right.high, right.low) }

  package init(from decoder: any Decoder) throws {
    guard let serial = Serial(try String(from: decoder)) else {
      throw DecodingError.dataCorrupted(
        .init(codingPath: decoder.codingPath, debugDescription: "not a valid server serial number"))
    }
    self = serial
  }

  package func encode(to encoder: any Encoder) throws { try description.encode(to: encoder) }
}

/// Orders writes: the author's time of day in nanoseconds, raised above the write before if that clock is behind.
package struct WriteStamp: Codable, Comparable, Sendable {
  package var time: Int64
  package var author: NodeName

  package init(time: Int64, author: NodeName) {
    self.time = time
    self.author = author
  }

  package static func < (left: Self, right: Self) -> Bool { (left.time, left.author) < (right.time, right.author) }
}

package struct Stamped<Value: Codable & Equatable & Sendable>: Codable, Equatable, Sendable {
  package private(set) var value: Value
  package private(set) var stamp: WriteStamp

  package mutating func set(_ new: Value, _ now: WriteStamp) {
    value = new
    // An author may lose a write in a crash and write again. With a fixed step, two values would share a stamp and never merge.
    let step = 1 + Int64(StableHash.mix(UInt64(bitPattern: now.time)) >> 40)
    stamp = WriteStamp(time: now.time > stamp.time ? now.time : min(stamp.time, .max - step) + step, author: now.author)
  }

  mutating func merge(_ other: Self) { if other.stamp > stamp { self = other } }
}

/// A server's own words about itself.
package struct ServerFacts: Codable, Equatable, Sendable {
  package static let maximumKeyCount = 3

  package var version: String
  /// Changes with each start of the machine.
  package var boot: String
  /// The cluster's keys from which it has a key of its own.
  package var keyIDs: [String]

  package init(version: String, boot: String, keyIDs: [String]) {
    self.version = version
    self.boot = boot
    self.keyIDs = keyIDs
  }

  /// The texts are short and printable.
  var isSound: Bool {
    keyIDs.count <= Self.maximumKeyCount
      && ([version, boot] + keyIDs).allSatisfy {
        $0.utf8.count <= 40 && $0.utf8.allSatisfy({ (0x21...0x7e).contains($0) })
      }
  }
}

package struct ServerRecord: Codable, Equatable, Sendable {
  /// The terms on which a server that `forget_after` has removed may return. Times are nanoseconds since 1970.
  package struct Kept: Codable, Equatable, Sendable {
    package let address: IPAddress
    let until: Int64
    let since: Int64
  }

  package static let maximumLabelCount = 8
  /// Of all labels together, so that an invitation fits `ZoneIdentity.maximumByteCount`.
  package static let maximumLabelByteCount = 128

  package let serial: Serial
  package let name: NodeName
  /// Nanoseconds since 1970.
  package private(set) var joined: Int64
  package var labels: Stamped<[String]>
  /// Nil after another server has taken the address over.
  package var address: Stamped<IPAddress?>
  /// Set if the last write of `address` has undone a move to this other address. It shares that write's stamp.
  package private(set) var rival: IPAddress?
  /// Set if the last write of `address` has removed the server.
  package private(set) var kept: Kept?
  package var facts: Stamped<ServerFacts>
  package var drain: Stamped<DrainIntent?>
  /// The last rolling run that has passed the server over while its key was kept, until another run has handled it.
  private var missed: Stamped<String?>?

  package init(
    serial: Serial, name: NodeName, labels: [String], address: IPAddress, facts: ServerFacts, _ now: WriteStamp
  ) {
    self.serial = serial
    self.name = name
    joined = now.time
    // A join that is repeated at another member must not undo later writes. Other labels get another stamp, so that they merge.
    let first = WriteStamp(time: Int64(StableHash.hash(labels.joined(separator: ",")) >> 40), author: now.author)
    self.labels = Stamped(value: labels, stamp: first)
    self.address = Stamped(value: address, stamp: now)
    self.facts = Stamped(value: facts, stamp: now)
    drain = Stamped(value: nil, stamp: first)
  }

  package var missedRun: String? { missed?.value }

  package mutating func setMissedRun(_ run: String?, _ now: WriteStamp) {
    var next: Stamped<String?> = missed ?? Stamped(value: nil, stamp: now)
    next.set(run, now)
    missed = next
    // Release 0.3.0 has to get the same digest without this field. So another stamp shows the write to members that lack it.
    // That stamp rises only a little, and so loses to every real write.
    facts.set(facts.value, WriteStamp(time: facts.stamp.time, author: now.author))
  }

  mutating func move(to new: IPAddress?, against rival: IPAddress? = nil, _ now: WriteStamp) {
    address.set(new, now)
    (self.rival, kept) = (rival, nil)
  }

  mutating func keep(_ terms: Kept, _ author: NodeName) {
    move(to: nil, WriteStamp(time: terms.since, author: author))
    kept = terms
  }

  mutating func merge(_ other: ServerRecord) {
    joined = min(joined, other.joined)
    labels.merge(other.labels)
    if other.address.stamp > address.stamp { (rival, kept) = (other.rival, other.kept) }
    address.merge(other.address)
    facts.merge(other.facts)
    drain.merge(other.drain)
    missed = [missed, other.missed].compactMap(\.self).max { $0.stamp < $1.stamp }
  }

  var digest: UInt64 {
    let stamps = [labels.stamp, address.stamp, facts.stamp, drain.stamp].map { "\($0.time) \($0.author)" }
    return StableHash.hash("\(serial) \(joined) \(stamps.joined(separator: " "))".utf8)
  }
}

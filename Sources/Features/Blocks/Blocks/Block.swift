// The last decision about one network, and its line in the state file and on the channel. Times are Unix milliseconds.

package import Primitives

package struct Block: Equatable, Sendable {
  /// Up to the year 2240, so that no time overflows in nanoseconds.
  private static let plausibleTimes: Range<Int64> = 0..<8_520_000_000_000
  /// A longer name is cut.
  private static let longestAuthor: Int = 96

  package let network: AddressPrefix
  /// Of two decisions, the later one wins.
  package let since: Int64
  /// A lift has 0.
  package let until: Int64
  /// The latest end of this block and of all that it has replaced. Until then, a returning member may bring one of those.
  package private(set) var keptUntil: Int64
  package let author: String

  package init(_ network: AddressPrefix, since: Int64, until: Int64, author: String) {
    (self.network, self.since, self.until, keptUntil) = (network, since, until, until)
    let printable: [UInt8] = author.utf8.prefix(Self.longestAuthor).map { (32..<127).contains($0) ? $0 : 63 }
    self.author = String(decoding: printable, as: UTF8.self)
  }

  /// The result is the same in any order.
  func merged(with other: Block) -> Block {
    var winner: Block = (since, until, author) < (other.since, other.until, other.author) ? other : self
    winner.keptUntil = max(keptUntil, other.keptUntil)
    return winner
  }

  var digest: UInt64 {
    [since, until, keptUntil].reduce(network.stableHash) { StableHash.combine($0, UInt64(bitPattern: $1)) }
  }

  package var line: String { "\(network) \(since) \(until) \(keptUntil) \(author)\n" }

  /// Takes a line without its end.
  package init?(line: some Collection<UInt8>) {
    let words: [String] = line.split(separator: 32, maxSplits: 4, omittingEmptySubsequences: false).map {
      String(decoding: $0, as: UTF8.self)
    }
    guard words.count == 5, let network = try? BlockRules.network(words[0]) else { return nil }
    let times: [Int64] = words[1...3].compactMap { Int64($0) }.filter(Self.plausibleTimes.contains)
    guard times.count == 3, times[1] <= times[2] else { return nil }
    self.init(network, since: times[0], until: times[1], author: words[4])
    keptUntil = times[2]
  }
}

extension [Block] {
  package var lines: String { map(\.line).joined() }

  /// Skips the lines that it cannot read.
  package init(lines: String) { self = [UInt8](lines.utf8).split(separator: 10).compactMap { Block(line: $0) } }
}

extension AddressPrefix {
  var stableHash: UInt64 { StableHash.combine(address.high ^ UInt64(length), address.low) }

  /// A single address has no prefix length.
  package var shortText: String { length == address.bitCount ? address.description : description }
}

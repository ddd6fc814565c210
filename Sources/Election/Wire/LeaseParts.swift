// The part of heartbeats about leases (room Quorum): the sender as a voter, its requests, its grants and its releases.
// Nothing of this is in the heartbeats of a cluster without quorum VIPs.

/// The sender as a voter, once in each datagram that says anything about leases.
///
///     0 state folder (64) | 8 document: era (32) | 12 counter (32) | 16 proposer (64) | 24 digest (64) |
///     32 when the heartbeat was sent, on the sender's boot clock, ns (64) | 40 longest lease that it grants, us (32) | 44 zero (32)
package struct VoterReport: Equatable, Sendable {
  package static let byteCount = 48
  package var folder: UInt64
  package var era: UInt32
  package var counter: UInt32
  package var proposer: UInt64
  package var digest: UInt64
  /// Requests are named by it. It grows with each heartbeat of a boot.
  package var sentAtNanoseconds: Int64
  package var longestMicroseconds: UInt32

  @inlinable package init(
    folder: UInt64, era: UInt32, counter: UInt32, proposer: UInt64, digest: UInt64, sentAtNanoseconds: Int64,
    longestMicroseconds: UInt32
  ) {
    self.folder = folder
    self.era = era
    self.counter = counter
    self.proposer = proposer
    self.digest = digest
    self.sentAtNanoseconds = sentAtNanoseconds
    self.longestMicroseconds = longestMicroseconds
  }
}

/// The sender asks for a lease, or renews it.
///
///     0 VIP or service (64) | 8 length, us (32) | 12 priority (16) | 14 zero (16)
package struct LeaseAsk: Equatable, Sendable {
  package static let byteCount = 16
  package var thing: UInt64
  package var lengthMicroseconds: UInt32
  package var priority: UInt16

  @inlinable package init(thing: UInt64, lengthMicroseconds: UInt32, priority: UInt16) {
    self.thing = thing
    self.lengthMicroseconds = lengthMicroseconds
    self.priority = priority
  }
}

/// The sender has promised a thing to a boot, by the request that this boot sent at that time.
///
///     0 VIP or service (64) | 8 boot fold (64) | 16 when the request was sent (64)
package struct LeaseGrant: Equatable, Sendable {
  package static let byteCount = 24
  package var thing: UInt64
  package var bootFold: UInt64
  package var sentAtNanoseconds: Int64

  @inlinable package init(thing: UInt64, bootFold: UInt64, sentAtNanoseconds: Int64) {
    self.thing = thing
    self.bootFold = bootFold
    self.sentAtNanoseconds = sentAtNanoseconds
  }
}

/// The sender has let go of a thing, and counts no answer to what it asked for up to that time.
///
///     0 VIP or service (64) | 8 when the newest request was sent that this covers (64) |
///     16 node that is to have it next (64), 0 if none was named
package struct LeaseRelease: Equatable, Sendable {
  package static let byteCount = 24
  package var thing: UInt64
  package var coversNanoseconds: Int64
  package var successor: UInt64

  @inlinable package init(thing: UInt64, coversNanoseconds: Int64, successor: UInt64 = 0) {
    self.thing = thing
    self.coversNanoseconds = coversNanoseconds
    self.successor = successor
  }
}

extension VoterReport: WireEntry {
  @inlinable package init(_ bytes: UnsafeRawBufferPointer, at offset: Int) {
    self.init(
      folder: bytes.u64(offset), era: bytes.u32(offset + 8), counter: bytes.u32(offset + 12),
      proposer: bytes.u64(offset + 16), digest: bytes.u64(offset + 24),
      sentAtNanoseconds: Int64(bitPattern: bytes.u64(offset + 32)), longestMicroseconds: bytes.u32(offset + 40))
  }
}

extension LeaseAsk: WireEntry {
  @inlinable package init(_ bytes: UnsafeRawBufferPointer, at offset: Int) {
    self.init(thing: bytes.u64(offset), lengthMicroseconds: bytes.u32(offset + 8), priority: bytes.u16(offset + 12))
  }
}

extension LeaseGrant: WireEntry {
  @inlinable package init(_ bytes: UnsafeRawBufferPointer, at offset: Int) {
    self.init(
      thing: bytes.u64(offset), bootFold: bytes.u64(offset + 8),
      sentAtNanoseconds: Int64(bitPattern: bytes.u64(offset + 16)))
  }
}

extension LeaseRelease: WireEntry {
  @inlinable package init(_ bytes: UnsafeRawBufferPointer, at offset: Int) {
    self.init(
      thing: bytes.u64(offset), coversNanoseconds: Int64(bitPattern: bytes.u64(offset + 8)),
      successor: bytes.u64(offset + 16))
  }
}

extension DatagramWriter {
  package mutating func append(_ voter: VoterReport) -> Bool {
    guard let at = take(VoterReport.byteCount) else { return false }
    buffer.set(voter.folder, at: at)
    buffer.set(voter.era, at: at + 8)
    buffer.set(voter.counter, at: at + 12)
    buffer.set(voter.proposer, at: at + 16)
    buffer.set(voter.digest, at: at + 24)
    buffer.set(voter.sentAtNanoseconds, at: at + 32)
    buffer.set(voter.longestMicroseconds, at: at + 40)
    buffer.set(UInt32(0), at: at + 44)
    return true
  }

  package mutating func append(_ ask: LeaseAsk) -> Bool {
    guard let at = take(LeaseAsk.byteCount) else { return false }
    buffer.set(ask.thing, at: at)
    buffer.set(ask.lengthMicroseconds, at: at + 8)
    buffer.set(UInt32(ask.priority) << 16, at: at + 12)
    return true
  }

  package mutating func append(_ grant: LeaseGrant) -> Bool {
    guard let at = take(LeaseGrant.byteCount) else { return false }
    buffer.set(grant.thing, at: at)
    buffer.set(grant.bootFold, at: at + 8)
    buffer.set(grant.sentAtNanoseconds, at: at + 16)
    return true
  }

  package mutating func append(_ release: LeaseRelease) -> Bool {
    guard let at = take(LeaseRelease.byteCount) else { return false }
    buffer.set(release.thing, at: at)
    buffer.set(release.coversNanoseconds, at: at + 8)
    buffer.set(release.successor, at: at + 16)
    return true
  }
}

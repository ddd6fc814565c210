// Others that say to have an address that this node holds: a machine with the same address, or two holders. Each is said,
// and defended as RFC 5227 section 2.4 (c) has it: one announcement, then none for ten seconds, whatever comes.

import Membership
import Primitives
import Wire

/// One VIP's address under dispute.
struct ForeignClaims: Sendable {
  /// RFC 5227 DEFEND_INTERVAL.
  static let defendInterval = TimeSpan.seconds(10)
  /// After a gain the former holder's last packets may still be on their way.
  static let grace = TimeSpan.seconds(1)
  /// `status` tells of it for so long, unless probes can show its end.
  static let shownFor = TimeSpan.seconds(30)
  /// Shorter than `shownFor`, so that a lasting duplicate stays in `status`.
  static let probeInterval = TimeSpan.seconds(12)

  /// Clients may follow the duplicate until it is gone, so its end is looked for this often.
  static let disputedProbeInterval = TimeSpan.seconds(1)
  /// A probed duplicate that `mayBeDeafMember` stays in `status` for so long after its last response.
  /// The agent needs 3 s to report two holders.
  static let probedShownFor = TimeSpan.milliseconds(2_500)
  /// A duplicate that has not responded to the probes for this long is gone.
  static let goneAfter = TimeSpan.seconds(3)
  /// Longer than `defendInterval`, so that the other holder has won the clients back before a cut-off node yields.
  static let yieldAfter = TimeSpan.seconds(15)

  private(set) var claimant = MACAddress(0)
  /// The member that it is, if it is one.
  var member: MemberIndex?
  /// A member was deaf during the claim. Such a member claims for a moment, whereas a stranger may just ignore the probes.
  var mayBeDeafMember = false
  var notices: ClaimNotices = ClaimNotices()
  private(set) var seenAt: Instant?
  private var defendedAt: Instant?
  private var probedAt: Instant?
  /// Since the last defence.
  private var count = 0
  private var isDisputed = false
  private var isProbed = false
  private var disputedSince = Instant(nanoseconds: 0)

  /// A claim. What to do about it now: nil is nothing, else how many claims since the last defence this one stands for.
  /// `isProbed`: the claimed address is an IPv4 VIP, whose duplicate would respond to a probe every second.
  mutating func note(_ sender: MACAddress, isProbed: Bool = false, now: Instant) -> Int? {
    self.isProbed = isProbed || self.isProbed && isDisputed && sender == claimant
    if sender != claimant { member = nil }
    if sender != claimant || !isDisputed { (disputedSince, mayBeDeafMember) = (now, false) }
    claimant = sender
    seenAt = now
    count += 1
    isDisputed = true
    if let defendedAt, now < defendedAt + Self.defendInterval { return nil }
    defer { count = 0 }
    defendedAt = now
    return count
  }

  /// Whether a probe is due. It then counts as sent.
  mutating func takeProbe(heldSince: Instant, now: Instant) -> Bool {
    let interval = isDisputed ? Self.disputedProbeInterval : Self.probeInterval
    guard now >= max(heldSince, probedAt ?? heldSince) + interval else { return false }
    probedAt = now
    return true
  }

  /// True once after the duplicate has fallen silent. Clients that have followed it then need an announcement.
  mutating func takeEnd(isProbed: Bool, now: Instant) -> Bool {
    guard isDisputed, let seenAt, now >= seenAt + (isProbed ? Self.goneAfter : Self.defendInterval) else {
      return false
    }
    isDisputed = false
    return true
  }

  func hasLasted(now: Instant) -> Bool { isDisputed && now >= disputedSince + Self.yieldAfter }
  func isShown(now: Instant) -> Bool {
    seenAt.map { now < $0 + (isProbed && mayBeDeafMember ? Self.probedShownFor : Self.shownFor) } ?? false
  }
}

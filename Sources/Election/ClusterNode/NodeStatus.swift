// A node as `status` shows it: plain numbers that can be copied on the heartbeat thread and put into words elsewhere.

package import Election
package import Membership
package import Primitives
package import Quorum

package struct VIPView: Hashable, Sendable {
  /// False for a free slot; the rest means nothing then.
  package var isConfigured = false
  package var holder: MemberIndex?
  /// The member that says so, where this node does not hear the holder itself.
  package var toldBy: MemberIndex?
  /// Members that say to hold it as well, believed or not: bit i for member slot i.
  package var rivals: UInt64 = 0
  package var position = VIPPosition.idle
  /// When the holder last changed, on the node's clock; nil if it never did.
  package var since: Instant?
  package var cause = TransitionCause.none
  /// Why this node may not take it.
  package var ineligible: Ineligibility?
  /// Who is alive and announced that it may hold it, this node among them: bit i for member slot i.
  package var eligibleMembers: UInt64 = 0
  /// Members that have, or had when last heard, other addresses for it than this node, one bit each.
  package var otherAddresses: UInt64 = 0
  package var handoverUnderWay = false
  /// The holder passes unknown segments along the chain of former holders, which takes a kernel gate.
  package var holderRelays: Bool = false
  /// Ineligible until then, because the system refused the address so many times in a row.
  package var failedUntil: Instant?
  package var addressFailures = 0

  package init() {}
}

package struct MemberView: Hashable, Sendable {
  package enum State: Hashable, Sendable {
    /// Configured, and never heard since this node started.
    case unheard
    case starting, alive, suspect, dead
  }
  package var isConfigured = false
  package var isSelf = false
  package var state = State.unheard
  /// Of another member: it has taken part since its last start.
  package var hasStarted = false
  package var draining = false
  package var hearsUs = false
  package var roundTrip: TimeSpan?
  /// In 1/255; nil until measured.
  package var lossIn: UInt8?
  package var lossOut: UInt8?
  package var lastHeard: Instant?
  package var configurationDigest: UInt64?
  package var intentsDigest: UInt64?
  package var level = ProtocolLevel.floor
  package var detectionTime: TimeSpan?
  /// How long this node waits for it: `detectionTime`, or more where its heartbeats come unevenly.
  package var patience: TimeSpan?
  /// Its datagrams arrive, and why the two do not hear each other all the same, since when.
  package var disbelief: Disbelief?
  package var disbelievedSince: Instant?
  /// It signs with the key that this node signs with.
  package var hasOurKey = false
  /// The key that it signs with besides or instead of this node's.
  package var otherKeyID: UInt32?
  /// See `Voter.folder`; 0 until it has sent a heartbeat as a voter.
  package var folder: UInt64 = 0

  package init() {}
}

/// One of the ways by which this node may hear a member.
package struct PathView: Hashable, Sendable {
  /// When anything of the member last came there, and when a multicast did.
  package var heardAt: Instant?
  package var multicastAt: Instant?

  package init() {}
}

/// The voters as the node counts them, by member slot. Empty where nobody has told it of any.
package struct VotersView: Hashable, Sendable {
  package var isKnown = false
  /// One bit each: who is named, who votes from the folder that is named, who is heard both ways.
  package var named: UInt64 = 0
  package var counted: UInt64 = 0
  package var heard: UInt64 = 0
  /// See `LeaseHolder.grantors`.
  package var grantors: UInt64?
  /// How many votes more a majority takes.
  package var missing = 0
  package var cutOffSince: Instant?

  package init() {}
}

/// Everything of a node but the words. Arrays have their full size from the start, so that filling allocates nothing.
package struct StatusSnapshot: Sendable {
  package var takenAt = Instant(nanoseconds: 0)
  /// By slot.
  package var members = [MemberView](repeating: MemberView(), count: MemberIndex.limit)
  package var vips = [VIPView](repeating: VIPView(), count: VIPIndex.limit)
  /// All later entries of `vips` are empty.
  var filledVIPCount: Int = 0
  /// What member i hears of member j, at i × `MemberIndex.limit` + j, for the slots in use.
  package var links = [LinkView](repeating: LinkView(), count: MemberIndex.limit * MemberIndex.limit)
  /// Of member i over path j, at i × `Arrival.pathLimit` + j, for the slots and paths in use.
  package var paths = [PathView](repeating: PathView(), count: MemberIndex.limit * Arrival.pathLimit)
  /// `Grades.packed` of VIP i and member j, at i × `MemberIndex.limit` + j, for the slots in use.
  package var grades: [UInt64] = [UInt64](repeating: 0, count: VIPIndex.limit * MemberIndex.limit)
  /// The advertised priorities, in the same places.
  package var priorities: [UInt16] = [UInt16](repeating: 0, count: VIPIndex.limit * MemberIndex.limit)
  package var voters = VotersView()
  /// No member has heard this node yet, so it wants `Command.answeredElsewhere`.
  package var looksForHolders = false
  /// It hears none of several other members, so it wants `Command.disputed`.
  package var isCutOff = false
  package var worstStall = TimeSpan.zero
  package var detectionTime = TimeSpan.zero
  /// Larger than the configured one while this node's heartbeats were late by up to `lateness` lately.
  package var configuredDetectionTime = TimeSpan.zero
  package var lateness = TimeSpan.zero
  package var nextSequence: UInt64 = 0

  package init() {}

  /// `VotersView.grantors` as voters, given the members' names by slot. Allocates.
  package func grantors(names: [NodeName?]) -> [Voter]? {
    guard let mask = voters.grantors else { return nil }
    return names.enumerated().compactMap { slot, name in
      guard let name, mask >> UInt64(slot) & 1 == 1 else { return nil }
      return Voter(name: name, folder: members[slot].folder)
    }
  }
}

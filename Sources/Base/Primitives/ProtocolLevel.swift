// One integer says which features of the protocols a member has. Its heartbeats and the channel's hello carry it.
//
// To add a level, name the next number here, and make it `current`. Then write `level >= .name` for one peer, or
// `ProtocolLevel.floor < .name` around anything that is sent only for members below that level.
//
// To raise the floor, change its number, and delete the names of all levels up to it. The compiler then lists every dead branch.

package struct ProtocolLevel: RawRepresentable, Codable, Hashable, Comparable, Sendable {
  package let rawValue: UInt8

  @inlinable package init(rawValue: UInt8) { self.rawValue = rawValue }

  @inlinable package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }

  /// The lowest level that may run beside this build: release 0.3.0, which sends none. No heartbeat is dropped for its level,
  /// because both sides would then elect a holder.
  @inlinable package static var floor: Self { Self(rawValue: 0) }

  /// Release 0.4.0 sends its level, and no longer infers a peer's abilities from single fields.
  @inlinable package static var numbered: Self { Self(rawValue: 1) }

  @inlinable package static var current: Self { .numbered }
}

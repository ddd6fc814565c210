// Invited machines that are no members yet. They use the channel's port, so a join needs no further rule in the firewall.

package protocol ChannelGuests: Sendable {
  /// Without an open invitation, the channel closes the connections of strangers at once.
  var areExpected: Bool { get }
  /// The pre-shared key of an invitation. `identity` may be any bytes.
  func key(for identity: [UInt8]) -> [UInt8]?
  /// Comes on the channel's thread, and must not wait.
  func welcome(_ guest: ChannelGuest)
}

/// Unchecked: the channel's thread has let go of the connection, and one task uses it from then on.
package struct ChannelGuest: @unchecked Sendable {
  package let connection: ChannelConnection
  package let identity: [UInt8]
}

// Machines that are not members yet, or not any more. They use the channel's port, so they need no further rule in the firewall.

package import Primitives

package protocol ChannelGuests: Sendable {
  /// The channel closes the connections of unexpected strangers at once.
  func expects(_ address: IPAddress) -> Bool
  /// The pre-shared key of a guest. `identity` may be any bytes.
  func key(for identity: [UInt8]) -> [UInt8]?
  /// Comes on the channel's thread, and must not wait.
  func welcome(_ guest: ChannelGuest)
}

/// Unchecked: the channel's thread has let go of the connection, and one task uses it from then on.
package struct ChannelGuest: @unchecked Sendable {
  package let connection: ChannelConnection
  package let identity: [UInt8]
}

// Keys for TLS session tickets. Every node derives the same ones from the cluster's keys and the time, so a client resumes on any
// node and nothing is replicated. The balancer gets only the keys of the epochs around the present one.

internal import Control
internal import Cryptography

package enum TicketKeys {
  package static let epochSeconds: Int64 = 12 * 3600

  /// The first key seals. The neighbouring epochs cover older tickets and nodes whose clocks are ahead.
  package static func derive(from secrets: [[UInt8]], listener: String, unixSeconds: Int64) -> [[UInt8]] {
    let epoch = unixSeconds / epochSeconds
    return secrets.flatMap { secret in
      [epoch, epoch - 1, epoch + 1].map {
        KeyDerivation.hkdf(
          secret: secret, salt: [], information: Array("\(KeyPurpose.ticket.rawValue) \($0) \(listener)".utf8),
          byteCount: TLSUpdate.Listener.ticketKeyByteCount)
      }
    }
  }
}

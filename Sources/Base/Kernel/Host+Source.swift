// Asks the routes for the address from which this host would reach another one. No packet is sent.

internal import CLinux
internal import Glibc
package import Primitives

extension Host {
  /// Nil without a route.
  package static func source(toward target: IPAddress) -> IPAddress? {
    let raw: Int32 = socket(
      target.family == .v4 ? AF_INET : AF_INET6, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
    guard raw >= 0 else { return nil }
    defer { close(raw) }
    var (address, length) = PeerSocket.address(Endpoint(address: target, port: 9))
    return afloat_connect(raw, &address, length) == 0 ? StreamSocket.localAddress(raw)?.address : nil
  }
}

// How Afloat recognises the addresses that it has added. Linux 5.18 and later keep a mark (IFA_PROTO) with each address. On older
// kernels the short lifetime identifies them: another program's address has so little time left only just before it expires.

internal import CLinux
internal import Glibc
package import Primitives

package enum AddressMark {
  /// No address of ours may get a longer lifetime.
  package static let longestLifetime = TimeSpan.seconds(8)
  /// The same for `lo`, which has no leased addresses.
  package static let longestLifetimeOnLoopback = TimeSpan.seconds(30)

  /// `timeLeft` is nil for a permanent address. `release` is the kernel's, as in "5.10.0-33-amd64".
  package static func isOurs(mark: UInt8, timeLeft: TimeSpan?, isOnLoopback: Bool, release: () -> String) -> Bool {
    guard mark == 0 else { return mark == UInt8(AFLOAT_ADDRESS_PROTOCOL) }
    guard let timeLeft, timeLeft <= (isOnLoopback ? longestLifetimeOnLoopback : longestLifetime) else { return false }
    return release().split { !$0.isNumber }.prefix(2).compactMap { Int($0) }.lexicographicallyPrecedes([5, 18])
  }

  static func kernelRelease() -> String {
    var names = utsname()
    uname(&names)
    return withUnsafeBytes(of: &names.release) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
  }
}

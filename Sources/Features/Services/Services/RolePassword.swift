// The password with which replicas sign in. It is random after a public beginning: the ID of the cluster's key under which it was
// drawn, and a serial number that each removal of a member raises. So a report can name a password without showing it.

internal import Primitives

package enum RolePassword {
  private static let idLength: Int = 8
  private static let serialLength: Int = 4
  private static let randomLength: Int = 28
  /// The serial numbers begin again at 0 here. They are written in base 36, because release 0.3.0 has random characters there.
  private static let serialCount: UInt32 = 36 * 36 * 36 * 36

  /// Letters and digits, as every program takes them. The generator must be a secure one.
  package static func draw(keyID: UInt32, serial: UInt32 = 0, using generator: inout some RandomNumberGenerator)
    -> String
  {
    let letters: [Character] = Array("abcdefghijklmnopqrstuvwxyz0123456789")
    return Hexadecimal.text(UInt64(keyID), digits: idLength)
      + String(serialCount + serial % serialCount, radix: 36).suffix(serialLength)
      + String((0..<randomLength).compactMap { _ in letters.randomElement(using: &generator) })
  }

  /// Nil for a password that an older release drew.
  package static func keyID(of password: String) -> UInt32? {
    password.utf8.count == idLength + serialLength + randomLength ? UInt32(password.prefix(idLength), radix: 16) : nil
  }

  package static func serial(of password: String) -> UInt32 {
    keyID(of: password) == nil ? 0 : UInt32(password.dropFirst(idLength).prefix(serialLength), radix: 36) ?? 0
  }

  /// A leader is offered new passwords until the reports show the change, and takes only the first.
  package static func isSuccessor(_ new: String, of old: String) -> Bool {
    keyID(of: new) != keyID(of: old) || serial(of: new) == (serial(of: old) + 1) % serialCount
  }
}

// The password with which replicas sign in. It is random, and begins with the public ID of the cluster's key under which it was
// drawn. So every leader can tell from the record alone that a rotation has outdated it.

internal import Primitives

package enum RolePassword {
  private static let randomLength: Int = 32
  private static let idLength: Int = 8

  /// Letters and digits, as every program takes them. The generator must be a secure one.
  package static func draw(keyID: UInt32, using generator: inout some RandomNumberGenerator) -> String {
    let letters: [Character] = Array("abcdefghijklmnopqrstuvwxyz0123456789")
    return Hexadecimal.text(UInt64(keyID), digits: idLength)
      + String((0..<randomLength).compactMap { _ in letters.randomElement(using: &generator) })
  }

  /// Nil for a password that an older release drew.
  package static func keyID(of password: String) -> UInt32? {
    password.utf8.count == idLength + randomLength ? UInt32(password.prefix(idLength), radix: 16) : nil
  }
}

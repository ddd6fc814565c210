// Groups and users of this machine by name, and the group of a file.

internal import CLinux
internal import Glibc
package import Primitives

extension Files {
  /// Why a group cannot be had, in words; nil if it is there.
  package static func faultOfGroup(_ name: String) -> String? {
    getgrnam(name) == nil ? "there is no such group on this machine" : nil
  }

  /// Nil for root's group, and for one without a name.
  package static func group(of path: String) -> String? {
    var information = stat()
    guard stat(path, &information) == 0, information.st_gid != 0 else { return nil }
    return withUnsafeTemporaryAllocation(of: CChar.self, capacity: 65_536) { room in
      var entry = Glibc.group()
      var found: UnsafeMutablePointer<Glibc.group>?
      let code = getgrgid_r(information.st_gid, &entry, room.baseAddress!, room.count, &found)
      return code == 0 && found != nil ? String(cString: entry.gr_name) : nil
    }
  }

  package static func changeGroup(_ path: String, to name: String) throws(SystemError) {
    guard let group = getgrnam(name)?.pointee.gr_gid else { throw SystemError("find the group \(name)", code: ENOENT) }
    try checkedCall("change the group of \(path) to \(name)") { chown(path, uid_t.max, group) }
  }
}

package enum Users {
  /// Of a name or a number.
  static func identifier(ofUser name: String) -> UInt32? {
    UInt32(name)
      ?? withUnsafeTemporaryAllocation(of: CChar.self, capacity: 16_384) { room -> UInt32? in
        var entry: passwd = passwd()
        var found: UnsafeMutablePointer<passwd>?
        return getpwnam_r(name, &entry, room.baseAddress!, room.count, &found) == 0 && found != nil ? entry.pw_uid : nil
      }
  }

  /// Nil for a user without an account.
  static func primaryGroup(ofUser identifier: UInt32) -> UInt32? {
    withUnsafeTemporaryAllocation(of: CChar.self, capacity: 16_384) { room -> UInt32? in
      var entry: passwd = passwd()
      var found: UnsafeMutablePointer<passwd>?
      return getpwuid_r(identifier, &entry, room.baseAddress!, room.count, &found) == 0 && found != nil
        ? entry.pw_gid : nil
    }
  }

  static func identifier(ofGroup name: String) -> UInt32? {
    UInt32(name)
      ?? withUnsafeTemporaryAllocation(of: CChar.self, capacity: 65_536) { room -> UInt32? in
        var entry: group = group()
        var found: UnsafeMutablePointer<group>?
        return getgrnam_r(name, &entry, room.baseAddress!, room.count, &found) == 0 && found != nil ? entry.gr_gid : nil
      }
  }

  /// Whether the client of a connection to 127.0.0.1 is a process of this user, or of our own.
  package static func isClient(_ client: Endpoint, ofPort port: UInt16, runBy user: String) -> Bool {
    guard let address: UInt32 = client.address.v4Value,
      let owner: UInt32 = UInt32(exactly: afloat_loopback_client_user(address, client.port, port))
    else { return false }
    return owner == geteuid() || owner == identifier(ofUser: user)
  }

  /// `alice`, or `user 1000` where this machine has no name for it.
  package static func name(_ identifier: UInt32) -> String {
    // getpwuid(3) has one entry for all threads: somebody else's name might be in it.
    withUnsafeTemporaryAllocation(of: CChar.self, capacity: 16_384) { room in
      var entry = passwd()
      var found: UnsafeMutablePointer<passwd>?
      let code = getpwuid_r(identifier, &entry, room.baseAddress!, room.count, &found)
      return code == 0 && found != nil ? String(cString: entry.pw_name) : "user \(identifier)"
    }
  }
}

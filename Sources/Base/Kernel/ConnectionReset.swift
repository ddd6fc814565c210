// Ending TCP connections of this host from outside, whichever program has them: both sides get a reset.

internal import CLinux
package import Primitives

package enum ConnectionReset {
  /// One end of the connections that are meant.
  package struct End: Sendable {
    package var address: IPAddress
    /// Nil: any.
    package var port: UInt16?
    /// The other side's end, not ours.
    package var isRemote: Bool
    /// Of the program that has the socket; nil: any, also none.
    package var user: UInt32?
    /// Only connections that `ConnectionTable.deliveringCount` counts.
    package var isDelivering: Bool
    /// The other side's address; nil: any.
    package var peer: IPAddress?

    package init(
      _ address: IPAddress, port: UInt16? = nil, isRemote: Bool = false, user: UInt32? = nil,
      isDelivering: Bool = false,
      peer: IPAddress? = nil
    ) {
      self.peer = peer
      self.address = address
      self.port = port
      self.isRemote = isRemote
      self.user = user
      self.isDelivering = isDelivering
    }

    fileprivate func matches(_ socket: ListedSocket) -> Bool {
      if isDelivering, socket.state.isDisjoint(with: .delivering) { return false }
      if socket.state == .connecting, isRemote || port != nil { return false }
      if let user, user != socket.raw.message.idiag_uid { return false }
      if let peer, peer != socket.remote.address { return false }
      let end = isRemote ? socket.remote : socket.local
      return end.address == address && end.port == port ?? end.port
    }
  }

  /// Further connections stay until the next call.
  private static let maximumCount: Int = 65_536

  /// Resets what `ConnectionTable` counts as open and has one of these ends, at most 65,536 connections at a time. Returns how
  /// many those were. Lists every connection: not for a thread that must not block. Needs CAP_NET_ADMIN, and Linux with
  /// CONFIG_INET_DIAG_DESTROY.
  /// - Parameter spared: connections with these remote addresses stay.
  package static func reset(_ ends: [End], sparing spared: [IPAddress] = []) throws(SystemError) -> Int {
    if ends.isEmpty { return 0 }
    // The list is complete before the first reset, because the kernel's table must not change during a dump.
    let sparedEnds = spared.map { End($0, isRemote: true) }
    let found: [inet_diag_msg] = try ListedSocket.list(isUDP: false, in: [.connecting, .sending, .delivering]) {
      socket in
      let isMeant = ends.contains { $0.matches(socket) } && !sparedEnds.contains { $0.matches(socket) }
      return isMeant ? socket.raw.message : nil
    }
    let result = afloat_reset_connections(found, Int32(min(found.count, maximumCount)))
    guard result >= 0 else { throw SystemError("reset connections", code: -result) }
    return Int(result)
  }

  /// The user of a process; nil if it is gone.
  package static func owner(of pid: Int32) -> UInt32? {
    guard let bytes = (try? Files.readIfThere("/proc/\(pid)/status")) ?? nil else { return nil }
    let line = bytes.split(separator: UInt8(ascii: "\n")).first { $0.starts(with: "Uid:".utf8) }
    // Real, effective, saved, of files.
    let words = line?.split { $0 == UInt8(ascii: "\t") || $0 == UInt8(ascii: " ") } ?? []
    return words.count > 2 ? UInt32(String(decoding: words[2], as: UTF8.self)) : nil
  }
}

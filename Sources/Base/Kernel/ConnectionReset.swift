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
  }

  /// Resets what `ConnectionTable` counts as open and has one of these ends, at most 65,536 connections at a time. Returns how
  /// many those were. Lists every connection: not for a thread that must not block. Needs CAP_NET_ADMIN, and Linux with
  /// CONFIG_INET_DIAG_DESTROY.
  /// - Parameter spared: connections with these remote addresses stay.
  package static func reset(_ ends: [End], sparing spared: [IPAddress] = []) throws(SystemError) -> Int {
    if ends.isEmpty { return 0 }
    let raw = (spared.map { End($0, isRemote: true) } + ends).enumerated().map { index, end in
      var raw = afloat_connection_end()
      raw.is_spared = index < spared.count ? 1 : 0
      withUnsafeMutableBytes(of: &raw.address) { $0.copyBytes(from: mapped(end.address)) }
      withUnsafeMutableBytes(of: &raw.peer) { $0.copyBytes(from: end.peer.map(mapped) ?? []) }
      raw.has_peer = end.peer == nil ? 0 : 1
      raw.port = end.port ?? 0
      raw.is_remote = end.isRemote ? 1 : 0
      raw.is_closed = end.isDelivering ? 1 : 0
      raw.user = end.user.map(Int64.init) ?? -1
      return raw
    }
    let result = afloat_reset_connections(raw, Int32(clamping: raw.count))
    guard result >= 0 else { throw SystemError("reset connections", code: -result) }
    return Int(result)
  }

  private static func mapped(_ address: IPAddress) -> [UInt8] {
    address.family == .v6 ? address.bytes : [UInt8](repeating: 0, count: 10) + [255, 255] + address.bytes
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

// Listening sockets that this process was started with: systemd kept them while the service was restarted, or has opened them
// itself (a .socket unit). Clients that came meanwhile wait in their backlogs.

internal import CLinux
internal import Glibc
package import Primitives

/// TCP listeners by their address. They are closed with this; sockets that go on listening are copies.
package final class InheritedSockets: Sendable {
  private let raws: [Endpoint: [Int32]]

  /// Looks at `count` descriptors from `first` on (3, says sd_listen_fds(3)), of which nobody else knows. What is no TCP listener
  /// is closed.
  package init(count: Int, first: Int32 = 3) {
    var found: [Endpoint: [Int32]] = [:]
    for raw in first..<(first + Int32(clamping: max(0, count))) {
      guard fcntl(raw, F_SETFD, FD_CLOEXEC) == 0 else { continue }
      if let endpoint = Self.listens(raw) { found[endpoint, default: []].append(raw) } else { close(raw) }
    }
    raws = found
  }

  deinit { for raw in raws.values.joined() { close(raw) } }

  private static func listens(_ raw: Int32) -> Endpoint? {
    var isListening: Int32 = 0
    var length = socklen_t(MemoryLayout<Int32>.size)
    guard getsockopt(raw, SOL_SOCKET, SO_ACCEPTCONN, &isListening, &length) == 0, isListening == 1 else { return nil }
    var address = SocketAddress()
    guard afloat_getsockname(raw, &address.storage, &address.length) == 0 else { return nil }
    let family = Int32(address.storage.sin6_family)
    guard family == AF_INET || family == AF_INET6 else { return nil }
    return Endpoint(address: address.address, port: address.port)
  }

  package var endpoints: [Endpoint] { Array(raws.keys) }

  package func copies(of endpoint: Endpoint, atMost count: Int) throws(SystemError) -> FileDescriptorList {
    var copies: [Int32] = []
    for raw in (raws[endpoint] ?? []).prefix(count) {
      do throws(SystemError) {
        copies.append(try checkedCall("duplicate a descriptor") { fcntl(raw, F_DUPFD_CLOEXEC, 10) })
      } catch {
        _ = FileDescriptorList(owning: copies)
        throw error
      }
    }
    return FileDescriptorList(owning: copies)
  }
}

// Finds the processes that listen on a port, by the inodes of their sockets.

internal import Glibc
package import Primitives

package struct PortOwner: Equatable, Sendable {
  /// A search reads at most this many descriptors, and may then miss an owner.
  private static let largestDescriptorCount: Int = 200_000

  package let pid: Int32
  /// As `ps -e` shows it.
  package let name: String

  /// It is another process of this program.
  package var isTwin: Bool { pid != getpid() && name == Processes.keptName(of: getpid()) }

  /// The inodes of the sockets that are in the way of `endpoint`. This is cheap.
  package static func sockets(at endpoint: Endpoint, isUDP: Bool) -> Set<UInt64> {
    let all: [ConnectionTable.Listener] = (try? ConnectionTable.sockets(isUDP: isUDP)) ?? []
    return Set(
      all.filter {
        $0.local.overlaps(endpoint) || $0.local == Endpoint(address: .anyV6, port: endpoint.port) && !$0.isIPv6Only
      }.map(\.inode))
  }

  /// By socket, the lowest pid first. This reads the descriptors of all processes. It misses those in other pid namespaces.
  package static func find(_ sockets: Set<UInt64>) -> [UInt64: [PortOwner]] {
    guard !sockets.isEmpty else { return [:] }
    let inodes: [String: UInt64] = Dictionary(uniqueKeysWithValues: sockets.map { ("socket:[\($0)]", $0) })
    var (found, budget): ([UInt64: [PortOwner]], Int) = ([:], largestDescriptorCount)
    var room: [UInt8] = Array(repeating: 0, count: 32)
    for pid in ((try? Files.names(in: "/proc")) ?? []).compactMap({ Int32($0) }).sorted() where budget > 0 {
      for descriptor in ((try? Files.names(in: "/proc/\(pid)/fd")) ?? []).prefix(budget) {
        budget -= 1
        let count: Int = room.withUnsafeMutableBytes {
          readlink("/proc/\(pid)/fd/\(descriptor)", $0.baseAddress!.assumingMemoryBound(to: CChar.self), $0.count)
        }
        guard count > 0, let inode: UInt64 = inodes[String(decoding: room[..<count], as: UTF8.self)],
          let name: String = Processes.keptName(of: pid)
        else { continue }
        found[inode, default: []].append(PortOwner(pid: pid, name: name))
      }
    }
    return found
  }
}

extension Endpoint {
  /// Two programs cannot listen on both.
  package func overlaps(_ other: Endpoint) -> Bool {
    port == other.port && address.family == other.address.family
      && (address == other.address || address.isUnspecified || other.address.isUnspecified)
  }
}

// The tables in /proc do not say whether a socket at `::` receives IPv4 too, but sock_diag(7) does.

internal import CLinux
internal import Glibc
package import Primitives

package enum IPv6OnlySockets {
  /// Sockets on further pages count as dual-stack.
  private static let maximumPageCount: Int = 256
  /// NETLINK_SOCK_DIAG, SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST with NLM_F_DUMP, and INET_DIAG_SKV6ONLY.
  private static let netlinkFamily: Int32 = 4
  private static let messageType: UInt16 = 20
  private static let dumpFlags: UInt16 = 0x301
  private static let attributeType: UInt16 = 11
  /// The size of `nlmsghdr` with `inet_diag_msg`, whose last field is the inode.
  private static let headByteCount: Int = 88

  /// The listeners' endpoints, where a dual-stack socket has the wildcards of both families.
  package static func listenersByFamily(isUDP: Bool) -> [Endpoint] {
    let all: [(local: Endpoint, inode: UInt64)] = (try? ConnectionTable.sockets(isUDP: isUDP)) ?? []
    let wildcards: [(local: Endpoint, inode: UInt64)] = all.filter { $0.local.address == .anyV6 }
    let ipv6Only: Set<UInt64> = wildcards.isEmpty ? [] : inodes(isUDP: isUDP)
    return all.map(\.local)
      + wildcards.filter { !ipv6Only.contains($0.inode) }.map { Endpoint(address: .anyV4, port: $0.local.port) }
  }

  /// Of the listening sockets. The set is empty if the kernel cannot list them.
  package static func inodes(isUDP: Bool) -> Set<UInt64> {
    let raw: Int32 = socket(
      AF_NETLINK, Int32(SOCK_RAW.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue), netlinkFamily)
    guard raw >= 0 else { return [] }
    defer { close(raw) }
    let request: [UInt8] = request(isUDP: isUDP)
    guard send(raw, request, request.count, 0) >= 0 else { return [] }
    var found: Set<UInt64> = []
    var page: [UInt8] = [UInt8](repeating: 0, count: 32_768)
    // The kernel queues each page within the call before, so an empty queue is the end.
    for _ in 0..<maximumPageCount {
      let count: Int = recv(raw, &page, page.count, 0)
      guard count > 0 else { break }
      page[..<count].withUnsafeBytes { found.formUnion(inodes(in: $0)) }
    }
    return found
  }

  /// `nlmsghdr` with `inet_diag_req_v2`.
  private static func request(isUDP: Bool) -> [UInt8] {
    let (unconnected, listening): (UInt32, UInt32) = (1 << 7, 1 << 10)
    var bytes: [UInt8] = [UInt8](repeating: 0, count: 72)
    bytes.withUnsafeMutableBytes { (fields: UnsafeMutableRawBufferPointer) in
      fields.storeBytes(of: UInt32(fields.count), as: UInt32.self)
      fields.storeBytes(of: messageType, toByteOffset: 4, as: UInt16.self)
      fields.storeBytes(of: dumpFlags, toByteOffset: 6, as: UInt16.self)
      fields[16] = UInt8(AF_INET6)
      fields[17] = UInt8(isUDP ? IPPROTO_UDP : IPPROTO_TCP)
      fields.storeBytes(of: isUDP ? unconnected : listening, toByteOffset: 20, as: UInt32.self)
    }
    return bytes
  }

  private static func inodes(in page: UnsafeRawBufferPointer) -> [UInt64] {
    func half(_ offset: Int) -> UInt16 { page.loadUnaligned(fromByteOffset: offset, as: UInt16.self) }
    func word(_ offset: Int) -> UInt32 { page.loadUnaligned(fromByteOffset: offset, as: UInt32.self) }
    var (found, start): ([UInt64], Int) = ([], 0)
    while start + headByteCount <= page.count, half(start + 4) == messageType {
      let end: Int = min(page.count, start + max(headByteCount, Int(word(start))))
      var attribute: Int = start + headByteCount
      while attribute + 4 < end {
        if half(attribute + 2) == attributeType, page[attribute + 4] != 0 {
          found.append(UInt64(word(start + headByteCount - 4)))
        }
        let length: Int = max(4, Int(half(attribute)))
        attribute += (length + 3) & ~3
      }
      start = end
    }
    return found
  }
}

// TCP connections that pass through this host without a socket here: by NAT, as to or from a container, or by IPVS.

internal import CLinux
internal import Glibc
package import Primitives

package enum ForwardedConnections {
  /// An entry with unacknowledged data has at most this timeout, however busy it is.
  private static let unacknowledgedSeconds: Int64 = 300

  /// The connections at one address that count.
  package struct Scope: Sendable {
    /// The time for which this host has had the address. The kernel remembers older connections for days, although another
    /// holder has reset them.
    let age: TimeSpan?
    /// The remote addresses whose packets cannot arrive.
    let unreachable: [IPAddress]

    package init(age: TimeSpan? = nil, unreachable: [IPAddress] = []) {
      (self.age, self.unreachable) = (age, unreachable)
    }
  }

  private final class Tally {
    let addresses: [IPAddress: Scope]
    let fullTimeout: Int64
    var counts: [Endpoint: Int] = [:]

    init(_ addresses: [IPAddress: Scope]) {
      self.addresses = addresses
      let text = (try? Files.read("/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_established", limit: 32)) ?? []
      fullTimeout = Int64(String(decoding: text.prefix { $0 > 32 }, as: UTF8.self)) ?? 0
    }

    func add(_ entry: afloat_translated) {
      let local = IPAddress(entry.local, family: entry.family)
      guard let scope = addresses[local], !scope.unreachable.contains(IPAddress(entry.remote, family: entry.family))
      else {
        return
      }
      // The kernel rounds the timeout down.
      let idle = Int64(entry.timeout) > unacknowledgedSeconds ? fullTimeout - Int64(entry.timeout) - 1 : 0
      if let age = scope.age, TimeSpan.seconds(idle) > age { return }
      counts[Endpoint(address: local, port: entry.port), default: 0] += 1
    }
  }

  /// By the endpoint that clients have connected to, with port 0 for connections whose source is translated to the address.
  /// Lists the kernel's tables, so it is for an occasional check. Nil if the list is too long to be read in time.
  package static func counts(addresses: [IPAddress: Scope]) -> [Endpoint: Int]? {
    translated(Tally(addresses))?.merging(virtual.filter { addresses[$0.key.address] != nil }, uniquingKeysWith: max)
  }

  /// Those of IPVS, at all addresses.
  package static var virtual: [Endpoint: Int] {
    (try? Files.readIfThere("/proc/net/ip_vs")).map { counts(virtualServerTable: $0) } ?? [:]
  }

  private static func translated(_ tally: Tally) -> [Endpoint: Int]? {
    // The question would load a kernel module on a host that tracks nothing.
    let tracked = try? Files.read("/proc/sys/net/netfilter/nf_conntrack_count", limit: 32)
    guard let first = tracked?.first, first != UInt8(ascii: "0") else { return [:] }
    for bySource: Int32 in [0, 1] {
      let code = afloat_translated_connections(
        bySource,
        { context, entry in
          if let context, let entry { Unmanaged<Tally>.fromOpaque(context).takeUnretainedValue().add(entry.pointee) }
        }, Unmanaged.passUnretained(tally).toOpaque())
      if code == -ETIME { return nil }
    }
    return tally.counts
  }

  /// A line `TCP ADDRESS:PORT …` precedes one line `-> ADDRESS:PORT Forward Weight ActiveConn …` for each real server. Ports and
  /// IPv4 addresses are hexadecimal.
  package static func counts(virtualServerTable table: [UInt8]) -> [Endpoint: Int] {
    var (counts, service): ([Endpoint: Int], Endpoint?) = ([:], nil)
    for line in table.split(separator: UInt8(ascii: "\n")) {
      let words = String(decoding: line, as: UTF8.self).split(separator: " ")
      if words.first != "->" {
        service = words.count > 1 && words[0] == "TCP" ? endpoint(words[1]) : nil
      } else if let service, words.count > 4, let active = Int(words[4]), active > 0 {
        counts[service, default: 0] += active
      }
    }
    return counts
  }

  private static func endpoint(_ text: Substring) -> Endpoint? {
    guard let colon = text.lastIndex(of: ":"), let port = UInt16(text[colon...].dropFirst(), radix: 16) else {
      return nil
    }
    let host = text[..<colon]
    let address = UInt32(host, radix: 16).map { IPAddress(v4: $0) } ?? IPAddress(String(host.dropFirst().dropLast()))
    return address.map { Endpoint(address: $0, port: port) }
  }
}

extension IPAddress {
  fileprivate init(_ raw: afloat_raw_address, family: UInt8) {
    self = withUnsafeBytes(of: raw) { bytes in
      func word(_ range: Range<Int>) -> UInt64 { range.reduce(0) { $0 << 8 | UInt64(bytes[$1]) } }
      return family == 4 ? IPAddress(v4: UInt32(word(0..<4))) : IPAddress(v6High: word(0..<8), low: word(8..<16))
    }
  }
}

// This host's listening sockets and networks. Listing them can be slow, so each is read only on demand and then kept for a while.

internal import Control
internal import Grading
internal import Kernel
internal import Primitives

struct HostView: ClientHost, Sendable {
  private static let usualLifetime: TimeSpan = .seconds(10)
  /// A program that has just stopped must not look like a fault of its host.
  private static let urgentLifetime: TimeSpan = .seconds(1)

  private var listeners: (ends: [Endpoint], at: Instant)?
  private var networks: (byInterface: [String: [AddressPrefix]], at: Instant)?

  mutating func listens(on port: UInt16, at address: IPAddress, isUrgent: Bool, now: Instant) -> Bool {
    if listeners.map({ now - $0.at >= (isUrgent ? Self.urgentLifetime : Self.usualLifetime) }) ?? true {
      listeners = ((try? ConnectionTable.listeners(isUDP: false)) ?? [], now)
    }
    return listeners?.ends.contains { $0.port == port && ($0.address == .anyV6 || $0.address.receives(at: address)) }
      == true
  }

  mutating func isRouted(_ client: IPAddress, to vip: VIPConfiguration, now: Instant) -> Bool? {
    if networks.map({ now - $0.at >= Self.usualLifetime }) ?? true {
      networks = (NetlinkConnection.ownNetworks().filter { !$0.value.allSatisfy(\.address.isLinkLocal) }, now)
    }
    let all: [String: [AddressPrefix]] = networks?.byInterface ?? [:]
    if (vip.addresses + (all[vip.interface] ?? [])).contains(where: { $0.contains(client) }) { return false }
    return all.values.joined().contains { $0.contains(client) } ? nil : true
  }

  /// Of all interfaces together.
  static var sentPacketCount: UInt64 {
    String(decoding: (try? Files.read("/proc/net/dev")) ?? [], as: UTF8.self).split(separator: "\n").reduce(0) {
      $0 &+ ($1.split { $0 == " " || $0 == ":" }.dropFirst(10).first.flatMap { UInt64($0) } ?? 0)
    }
  }
}

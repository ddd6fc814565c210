// Keeps the sockets at which the checks watch for clients, behind the firewall and in front of it.

internal import AgentKit
internal import Control
internal import Dispatch
internal import Grading
internal import Handshakes
internal import Kernel
internal import Primitives

struct ArrivalReader {
  private var watchers: [WatchedPlace: SYNWatcher] = [:]
  private var taps: [VIPPort: PacketTap] = [:]

  var isWatching: Bool { !watchers.isEmpty || !taps.isEmpty }

  func read() -> Arrivals {
    var arrivals: Arrivals = Arrivals()
    for (place, watcher) in watchers {
      arrivals.attempts += watcher.attempts().map {
        ($0.source, WatchedPort(place.address, TransportPort($0.port, isUDP: place.isUDP)))
      }
    }
    for (port, tap) in taps { _ = tap.read { _ in arrivals.datagrams.insert(port) } }
    return arrivals
  }

  /// A socket that cannot be opened is tried again in the next call. The taps ignore the datagrams of `members`.
  mutating func watch(_ places: Set<WatchedPlace>, tapping targets: [FirewallSurvey.Target], members: [IPAddress]) {
    watchers = watchers.filter { places.contains($0.key) }
    for place in places where watchers[place] == nil {
      watchers[place] = try? place.isUDP ? SYNWatcher(ofDatagramsAt: place.address) : SYNWatcher(at: place.address)
    }
    for port in Array(taps.keys) where !targets.contains(where: { $0.port == port }) {
      // Closing a tap blocks for some milliseconds, so another thread drops the last reference.
      DispatchQueue.global().asyncAfter(deadline: .now() + 0.1) { [tap = taps.removeValue(forKey: port)] in
        withExtendedLifetime(tap) {}
      }
    }
    for target in targets where taps[target.port] == nil {
      let filter: SegmentFilter = SegmentFilter(
        addresses: Array(members.prefix(SegmentFilter.maximumAddressCount)), FlowSample())
      let end: Endpoint = Endpoint(address: target.destination, port: target.port.port.number)
      guard let tap: PacketTap = try? PacketTap(end.address.family == .v4 ? .arrivingV4 : .arrivingV6),
        (try? tap.filter(filter.datagrams(to: end))) != nil
      else { continue }
      taps[target.port] = tap
    }
  }
}

// Counts the flows that pass this node, from its pins. Copies do not count, so the members' numbers add up.
// A datagram without a session has no pin, so the kernel counts it.

package import Control
package import Primitives

package struct FlowCounter: Sendable {
  package struct Count: Sendable {
    package var live = 0
    package var total: UInt64 = 0

    fileprivate mutating func add(_ other: Self) { (live, total) = (live + other.live, total + other.total) }
  }

  private struct Target: Hashable {
    let port: DirectPort
    let server: ServerID
  }

  package private(set) var listeners: [String: Count] = [:]
  /// By pool and server.
  package private(set) var servers: [String: [String: Count]] = [:]
  /// The hashes of the previous scan's flows.
  private var known: Set<Int> = []
  private var sent: DirectLayout.Entries = [:]

  package init() {}

  /// `sent` has the kernel's counts of datagrams, by the ids of a port and a server.
  package mutating func scan(
    _ pins: [(flow: Flow, pin: Pin)], sent: DirectLayout.Entries, of configured: [DirectListener], layout: DirectLayout,
    states: SettledPools, now: Instant
  ) {
    let before = exchange(&self, with: Self())
    var names: [DirectPort: String] = [:]
    for listener in configured {
      listeners[listener.name] = Count(total: before.listeners[listener.name]?.total ?? 0)
      for bind in listener.bind { names[DirectPort(bind)] = listener.name }
    }
    for (pool, all) in states.servers {
      for one in all {
        servers[pool, default: [:]][one.name] = Count(total: before.servers[pool]?[one.name]?.total ?? 0)
      }
    }
    var counts: [Target: Count] = [:]
    known.reserveCapacity(pins.count)
    for (flow, pin) in pins {
      let hash = flow.hashValue
      guard known.insert(hash).inserted, !pin.isCopy else { continue }
      // Each scan removes the UDP pins whose session has ended.
      let isLive = flow.port.isUDP || pin.phase == .established && now - pin.seenAt < PinTracker.liveFor
      counts[Target(port: flow.port, server: pin.server), default: Count()]
        .add(Count(live: isLive ? 1 : 0, total: before.known.contains(hash) ? 0 : 1))
    }
    self.sent = sent
    let ports: [UInt64: DirectPort] = names.keys.reduce(into: [:]) { $0[$1.id] = $1 }
    for (key, value) in sent {
      guard let port: DirectPort = ports[key[0]] else { continue }
      // The kernel may have forgotten an idle count, and started it again.
      let earlier: UInt64 = before.sent[key]?[0] ?? 0
      counts[Target(port: port, server: ServerID(word: key[1])), default: Count()]
        .add(Count(total: value[0] >= earlier ? value[0] - earlier : value[0]))
    }
    for (target, count) in counts {
      guard let name = names[target.port], let key = layout.binds[target.port]?.table,
        let table = layout.tables[key], let server = table.servers[table.aliases[target.server] ?? target.server]
      else { continue }
      listeners[name]?.add(count)
      servers[server.pool]?[server.name]?.add(count)
    }
  }
}

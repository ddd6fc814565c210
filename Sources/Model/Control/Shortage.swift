// The limits at which a balancer turns clients away, and the connections that its descriptors allow.

/// A limit that has been reached again and again, and only moments ago.
package struct Shortage: Codable, Hashable, Sendable {
  package enum Kind: String, Codable, CaseIterable, Sendable {
    /// A listener's `limits.connections`.
    case listenerConnections
    /// A pool's servers are at `max_connections`, and its queue is full or too slow.
    case serverConnections
    /// One worker's places for connections, and for streams of HTTP/2.
    case threadConnections, threadStreams
    case descriptors
    /// Local ports towards a server of a pool.
    case ports
    /// The kernel's memory for sockets.
    case memory
  }

  package var kind: Kind
  /// The listener or the pool, if the kind has one.
  package var name: String
  /// The limit's value, if the balancer knows it.
  package var limit: Int

  package init(_ kind: Kind, name: String = "", limit: Int = 0) {
    (self.kind, self.name, self.limit) = (kind, name, limit)
  }
}

extension BalancerStatus {
  /// The balancer may then leave new clients in the kernel's queue, which looks like a fault of the network.
  package var lacksDescriptors: Bool { shortages.contains { $0.kind == .descriptors } }
}

/// The client connections of one worker. The kernel may give any worker all clients, so each has room for all listeners' limits.
package struct ConnectionBudget: Sendable {
  /// The agent and the balancer ask for this open file limit.
  package static let wantedDescriptors: UInt64 = 1 << 20
  /// Descriptors that are not connections.
  private static let ownDescriptors: Int = 512
  private static let smallestCount: Int = 64

  package let wanted: Int
  /// By the open file limit. Each connection needs a second descriptor for its server.
  package let possible: Int
  /// No configuration with as many threads has a larger `count`.
  package let ceiling: Int

  /// Each worker keeps up to `filesPerThread` static files open.
  package init(_ configuration: BalancerConfiguration, descriptorLimit: Int, filesPerThread: Int) {
    let threads: Int = max(1, configuration.threads)
    let sockets: Int = threads * configuration.listeners.reduce(0) { $0 + $1.bind.count }
    let limit: Int = min(descriptorLimit - threads * filesPerThread, Int(Self.wantedDescriptors))
    func share(besides own: Int) -> Int { max(Self.smallestCount, (limit - own) / (2 * threads)) }
    wanted = configuration.listeners.reduce(0) { $0 + $1.limits.connections }
    possible = share(besides: max(Self.ownDescriptors, sockets + Self.ownDescriptors / 2))
    ceiling = share(besides: Self.ownDescriptors)
  }

  package var count: Int { min(max(wanted, Self.smallestCount), possible) }

  package var warning: String? {
    guard possible < wanted else { return nil }
    return "the open file limit allows \(possible) connections per thread, fewer than the listeners are configured for "
      + "(raise LimitNOFILE in the systemd unit, and restart the agent)"
  }
}

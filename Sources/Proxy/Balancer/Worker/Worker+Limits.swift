// A worker's limits of connections: a reload raises them, and the status learns of the clients that they turn away.

internal import Control
internal import HTTP1
internal import Kernel
internal import Primitives

extension Worker {
  /// Places in `clients`, for this many connections and their streams.
  static func placeCount(connections: Int) -> Int { connections + max(connections, smallestStreamCapacity) }

  var streamCapacity: Int { clients.usableCount - connectionCapacity }

  /// The capacity never shrinks, because connections beyond a lowered limit would then take the places of other listeners.
  mutating func raiseCapacity(to count: Int) {
    guard count > connectionCapacity else { return }
    let places: Int = Self.placeCount(connections: count)
    guard ZeroPages.commit(forwardingTexts, 0..<places * ForwardingText.byteCapacity), timers.commit(0..<places),
      timers.commit(clients.capacity..<clients.capacity + places * 2), exchanges.grow(to: places + 1),
      upstreams.grow(to: places * 2), clients.grow(to: places)
    else {
      return reports.post(
        .failed("the kernel has refused the memory for \(count) connections per thread (lower limits.connections)"),
        from: index)
    }
    connectionCapacity = count
  }

  /// Connections are counted by source only under a limit, so a new limit has to count the open ones.
  mutating func countSources(from old: Snapshot) {
    let limited: [Int] = old.listeners.indices.filter {
      old.listeners[$0].maximumConnectionsPerSource == 0 && snapshot.listeners[$0].maximumConnectionsPerSource > 0
    }
    if limited.isEmpty { return }
    for index in clients.indices where clients[index].pointee.isOpen {
      let client: Client = clients[index]
      guard limited.contains(Int(client.pointee.listener)), !client.pointee.isCountedBySource,
        !client.pointee.isRefused,
        !client.pointee.carrier.exists, !client.pointee.isVisit, client.pointee.phase != .proxyHeader
      else { continue }
      client.pointee.isCountedBySource = shared.sources.admit(
        client.pointee.address, listener: client.pointee.listener, limit: .max)
    }
  }

  /// `result` is that of a `connect` for which this node has lacked something.
  @inline(never)
  func noteShortage(_ result: Int32, towards server: ServerSlot) {
    if StreamSocket.isOutOfPorts(result) {
      shared.shortages.note(.ports, slot: snapshot.servers[server].pool.offset, now: now)
    } else {
      shared.shortages.note(StreamSocket.isOutOfDescriptors(result) ? .descriptors : .memory, now: now)
    }
  }

  /// A queue has turned a client away. Clients also wait there for a writer or a lease, and those have conditions of their own.
  @inline(never)
  func noteShortage(inQueueOf pool: PoolSlot) {
    guard !snapshot.pools[pool].terms.hasOneWriter,
      snapshot.pools[pool].servers.contains(where: { snapshot.servers[$0].limit > 0 })
    else { return }
    shared.shortages.note(.serverConnections, slot: pool.offset, now: now)
  }
}

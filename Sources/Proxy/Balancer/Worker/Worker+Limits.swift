// A worker's limits of connections: a reload raises them, and the status learns of the clients that they turn away.

internal import Control
internal import HTTP1
internal import Kernel
internal import Primitives

extension Worker {
  private static let addressShareDivisor: Int = 16

  /// Places in `clients`, for this many connections and their streams.
  static func placeCount(connections: Int) -> Int { connections + max(connections, smallestStreamCapacity) }

  /// The connections for which each worker reserves addresses. Under `RLIMIT_AS`, room for later reloads gets only a share of it.
  static func connectionCeiling(_ budget: ConnectionBudget, threads: Int, addressLimit: Int) -> Int {
    let placeByteCount: Int =
      MemoryLayout<Exchange>.stride + MemoryLayout<ClientConnection>.stride + ForwardingText.byteCapacity
      + 2 * MemoryLayout<UpstreamConnection>.stride + 3 * TimerWheel.timerByteCount
    let affordable: Int = addressLimit / addressShareDivisor / threads / (2 * placeByteCount)
    return max(budget.count, min(budget.ceiling, affordable))
  }

  var streamCapacity: Int { clients.usableCount - connectionCapacity }

  /// The capacity never shrinks, because connections beyond a lowered limit would then take the places of other listeners.
  mutating func raiseCapacity(to count: Int) throws(BalancerFault) {
    guard count > connectionCapacity else { return }
    let places: Int = Self.placeCount(connections: count)
    guard places <= clients.capacity else {
      throw BalancerFault(
        "the balancer has reserved no addresses for \(count) connections per thread "
          + "(lower limits.connections, or raise LimitAS in the systemd unit and restart the agent)")
    }
    guard ZeroPages.commit(forwardingTexts, 0..<places * ForwardingText.byteCapacity), timers.commit(0..<places),
      timers.commit(clients.capacity..<clients.capacity + places * 2), exchanges.grow(to: places + 1),
      upstreams.grow(to: places * 2), clients.grow(to: places)
    else {
      throw BalancerFault(
        "the kernel has refused the memory for \(count) connections per thread (lower limits.connections)")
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
      // A host without a source address for the server gets the same error. UDP has its own ports, and this sends nothing.
      let raw: Int32 = DatagramSocket.connect(to: snapshot.servers[server].address)
      guard raw >= 0 else { return }
      StreamSocket.close(raw)
      shared.shortages.note(.ports, slot: snapshot.servers[server].pool.offset, now: now)
    } else {
      shared.shortages.note(StreamSocket.isOutOfDescriptors(result) ? .descriptors : .memory, now: now)
    }
  }

  /// A queue has turned a client away. Clients also wait there for a writer or a lease, and those have conditions of their own.
  @inline(never)
  func noteShortage(inQueueOf pool: PoolSlot) {
    guard !snapshot.pools[pool].terms.hasOneWriter, !hasLostLease(pool),
      snapshot.pools[pool].servers.contains(where: { snapshot.servers[$0].limit > 0 })
    else { return }
    shared.shortages.note(.serverConnections, slot: pool.offset, now: now)
  }
}

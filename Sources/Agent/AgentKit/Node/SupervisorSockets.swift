// The listening sockets: opened here, used by the balancer. They are open as long as the configuration names their address,
// so that a new balancer goes on where a dead one stopped, and clients wait in the backlog meanwhile.

package import Control
package import Kernel
package import Primitives

/// The sockets of one address, one per worker; closed when the last configuration that uses it is dropped.
package final class ListeningGroup: Sendable {
  package let endpoint: Endpoint
  package let raws: [Int32]

  init(_ endpoint: Endpoint, count: Int, inherited: InheritedSockets?) throws(SystemError) {
    self.endpoint = endpoint
    let kept = try inherited?.copies(of: endpoint, atMost: count) ?? FileDescriptorList()
    var list = try ListeningSocket.open(endpoint, .init(count: count), kept: kept)
    var raws: [Int32] = []
    while let socket = list.takeFirst() { raws.append(socket.release()) }
    self.raws = raws
  }

  deinit { for raw in raws { _ = FileDescriptor(owning: raw) } }
}

/// All of a configuration: listener by listener, bind by bind.
package final class ListeningSockets: Sendable {
  package let groups: [ListeningGroup]
  /// Those that the configuration before did not have.
  package let opened: [ListeningGroup]
  /// The binds that have no sockets.
  package let busy: [BusyPort]

  /// Bind by bind, worker by worker.
  package var raws: [Int32] { groups.flatMap(\.raws) }

  /// Throws a `SystemError` for the first bind that another program has, unless it was busy `before`.
  package static func checkAreFree(
    _ balancer: BalancerConfiguration, before: ListeningSockets?, inherited: InheritedSockets? = nil
  ) throws(SystemError) {
    _ = try busyBinds(of: balancer, before: before, inherited: inherited, mayLack: before.wasBusy)
  }

  /// All binds are tested before the first is opened, because those of one port may overlap. A bind that overlaps with an open
  /// socket cannot be tested. So one that overlaps with a busy bind stays closed too.
  private static func busyBinds(
    of balancer: BalancerConfiguration, before: ListeningSockets?, inherited: InheritedSockets?,
    mayLack: (Endpoint) -> Bool
  ) throws(SystemError) -> Set<Endpoint> {
    let own = Dictionary(grouping: (before?.groups ?? []).map(\.endpoint) + (inherited?.endpoints ?? []), by: \.port)
    let new: [Endpoint] = balancer.listeners.flatMap(\.bind).filter {
      own[$0.port]?.contains(where: $0.overlaps) != true
    }
    var busy: Set<Endpoint> = []
    for endpoint in new {
      do throws(SystemError) { try ListeningSocket.checkIsFree(endpoint) } catch {
        let closed: [Endpoint] = new.filter(endpoint.overlaps)
        guard error.code == SystemError.addressInUse, closed.allSatisfy(mayLack) else { throw error }
        busy.formUnion(closed)
      }
    }
    return busy
  }

  /// Opens the binds that neither `before` nor the service manager has. Throws a `SystemError` for the first that is refused.
  /// A busy bind is left out instead if it was busy `before`, or with `skipsBusy`.
  package init(
    for balancer: BalancerConfiguration, before: ListeningSockets? = nil, inherited: InheritedSockets? = nil,
    skipsBusy: Bool = false
  ) throws {
    let known = Dictionary((before?.groups ?? []).map { ($0.endpoint, $0) }, uniquingKeysWith: { first, _ in first })
    func mayLack(_ endpoint: Endpoint) -> Bool { skipsBusy || before.wasBusy(endpoint) }
    var closed: Set<Endpoint> = try Self.busyBinds(of: balancer, before: before, inherited: inherited, mayLack: mayLack)
    var groups: [ListeningGroup] = []
    var opened: [ListeningGroup] = []
    for endpoint in balancer.listeners.flatMap(\.bind) where !closed.contains(endpoint) {
      if let group = known[endpoint] {
        groups.append(group)
        continue
      }
      do throws(SystemError) {
        let group = try ListeningGroup(endpoint, count: balancer.threads, inherited: inherited)
        groups.append(group)
        opened.append(group)
      } catch {
        guard error.code == SystemError.addressInUse, mayLack(endpoint) else { throw error }
        closed.insert(endpoint)
      }
    }
    self.groups = groups
    self.opened = opened
    busy = balancer.listeners.flatMap { listener in
      listener.bind.filter(closed.contains).map { BusyPort($0, setting: "listener \(listener.name)") }
    }
  }

  /// The configuration for the balancer that gets these sockets.
  package func noted(in configuration: BalancerConfiguration) -> BalancerConfiguration {
    var configuration: BalancerConfiguration = configuration
    configuration.busyBinds = busy.isEmpty ? nil : busy.map(\.endpoint)
    return configuration
  }
}

extension ListeningSockets? {
  fileprivate func wasBusy(_ endpoint: Endpoint) -> Bool { self?.busy.contains { $0.endpoint == endpoint } == true }
}

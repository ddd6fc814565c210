// Typed messages and requests between agents. A part declares its messages as an enum of its own, whose case names are the kinds
// on the wire. So no two enums of messages, or of commands, may share a case name.

internal import Control
internal import Kernel
package import Primitives
internal import Synchronization

package final class PeerChannel: Sendable {
  /// Older events are dropped, and peers ask or tell again.
  private static let maximumWaitingEventCount = 4_096

  private struct Requests {
    var lastID: UInt64 = 0
    var waiting: [UInt64: (peer: NodeName, continuation: CheckedContinuation<ChannelAnswer?, Never>)] = [:]
  }

  package let link: ClusterLink
  /// The peer router alone reads them.
  package let events: AsyncStream<ClusterLink.Event>
  private let requests = Mutex(Requests())

  init(_ settings: ClusterLink.Settings, hello: @escaping @Sendable () -> ChannelHello) throws(SystemError) {
    let (events, continuation) = AsyncStream.makeStream(
      of: ClusterLink.Event.self, bufferingPolicy: .bufferingNewest(Self.maximumWaitingEventCount))
    self.events = events
    link = try ClusterLink(settings, hello: hello) { continuation.yield($0) }
  }

  package var connected: Set<NodeName> { link.connected }

  /// To one peer, or to all that are connected. See `ClusterLink.send`.
  @discardableResult
  package func send(_ message: some Encodable, to peer: NodeName?) -> Bool { link.send(encoding: message, to: peer) }

  /// For a caller that has to know the number of its request.
  package func newRequestID() -> UInt64 {
    requests.withLock {
      $0.lastID += 1
      return $0.lastID
    }
  }

  /// Nil if the peer is not connected, goes away, or does not answer in time.
  package func request(_ command: some Encodable, of peer: NodeName, timeout: Duration, id: UInt64? = nil) async
    -> ChannelAnswer?
  {
    guard let value = try? MessageCoding.value(of: command) else { preconditionFailure("our commands can be encoded") }
    let id = id ?? newRequestID()
    var timer: Task<Void, any Error>?
    defer { timer?.cancel() }
    return await withCheckedContinuation { continuation in
      requests.withLock { $0.waiting[id] = (peer, continuation) }
      guard link.send(.command(id: id, value), to: peer) else { return finish(id, of: peer, with: nil) }
      timer = Task {
        try await Task.sleep(for: timeout)
        finish(id, of: peer, with: nil)
      }
    }
  }

  /// Has every other member record something. Returns those that have not.
  package func spread(_ command: some Encodable & Sendable) async -> [Unconfirmed] {
    await withTaskGroup(of: Unconfirmed?.self) { group in
      for peer in link.peers {
        group.addTask {
          let answer = await self.request(command, of: peer, timeout: .seconds(5))
          if case .recorded = answer { return nil }
          return Unconfirmed(
            node: peer, fault: answer?.refusal.flatMap { $0.kind == .notStored ? $0.description : nil })
        }
      }
      var missing: [Unconfirmed] = []
      for await case let one? in group { missing.append(one) }
      return missing.sorted { $0.node < $1.node }
    }
  }

  package func finish(_ id: UInt64, of peer: NodeName, with answer: ChannelAnswer?) {
    let waiting = requests.withLock { $0.waiting[id]?.peer == peer ? $0.waiting.removeValue(forKey: id) : nil }
    waiting?.continuation.resume(returning: answer)
  }

  package func abandonRequests(of peer: NodeName) {
    for id in requests.withLock({ Array($0.waiting.keys) }) { finish(id, of: peer, with: nil) }
  }
}

/// A member that has not recorded an order.
package struct Unconfirmed: Sendable {
  package var node: NodeName
  /// Why its disk has not taken what it acts on already; nil where it was not reached.
  package var fault: String?

  package init(node: NodeName, fault: String? = nil) {
    self.node = node
    self.fault = fault
  }

  package static func unreached(_ all: [Self]) -> [String] {
    Set(all.filter { $0.fault == nil }.map(\.node.text)).sorted()
  }

  /// Nil where there are none.
  package static func unwritten(_ all: [Self]) -> [String]? {
    let words = Set(all.compactMap(\.words)).sorted()
    return words.isEmpty ? nil : words
  }

  /// Nil where it is only a matter of reaching the node.
  package var words: String? {
    fault.map { "warning: applied on \(node), but not saved to its disk: \($0) (the agent keeps retrying)" }
  }
}

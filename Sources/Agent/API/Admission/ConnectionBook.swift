// The limits on connections from the network. At a limit the oldest connection without a token gives way, so idle strangers
// cannot lock an operator out.

package import Primitives

package struct ConnectionBook<Connection: Equatable & Sendable>: Sendable {
  package static var maximumCount: Int { 128 }
  package static var maximumCountPerSource: Int { 64 }

  /// Oldest first.
  private var entries: [(connection: Connection, source: IPAddress, hasToken: Bool)] = []

  package init() {}

  package var all: [Connection] { entries.map(\.connection) }

  /// Returns the connection that has to be closed, which may be the new one.
  package mutating func add(_ connection: Connection, from source: IPAddress) -> Connection? {
    entries.append((connection, source, false))
    let isSourceFull = entries.count { $0.source == source } > Self.maximumCountPerSource
    guard isSourceFull || entries.count > Self.maximumCount,
      let place = entries.firstIndex(where: { !$0.hasToken && (!isSourceFull || $0.source == source) })
    else { return nil }
    return entries.remove(at: place).connection
  }

  package mutating func noteToken(on connection: Connection) {
    if let place = entries.firstIndex(where: { $0.connection == connection }) { entries[place].hasToken = true }
  }

  package mutating func remove(_ connection: Connection) { entries.removeAll { $0.connection == connection } }
}

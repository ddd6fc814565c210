// BIRD 2's control socket. A line begins with a code and `-`, or with a space if the code repeats. The last has a code and a space.

package import Primitives

package struct BIRD: Dialect {
  private typealias Line = (code: Int, words: [Substring])
  private enum Code {
    static let protocolRow = 1002
    static let route = 1007
    static let firstError = 8000
  }

  package let name = "BIRD"
  package let usualSocket = "/run/bird/bird.ctl"

  package init() {}

  package func isComplete(_ response: [UInt8]) -> Bool {
    guard response.last == 10 else { return false }
    let last = response[(response.dropLast().lastIndex(of: 10).map { $0 + 1 } ?? 0)...]
    return Self.code(of: last) != nil && last.dropFirst(4).first == 32
  }

  package func poll(sessions: [String], addresses: [IPAddress], _ ask: Ask) throws(DaemonError) -> DaemonState {
    func show(_ topic: String) throws(DaemonError) -> [Line] { Self.lines(try ask(Array("show \(topic)\n".utf8))) }
    _ = try ask([])  // The greeting.
    let protocols = try show("protocols all")
    if let error = protocols.last, error.code >= Code.firstError {
      throw DaemonError(error.words.joined(separator: " ").shown)
    }
    // Without a BFD protocol the response is an error, which names no neighbour.
    let watched = try show("bfd sessions").map(\.words).filter { $0.count > 2 && $0[2] == "Up" }
    let all = Self.sessions(protocols, watched: Set(watched.flatMap { [String($0[0]), "\($0[0])%\($0[1])"] }))
    var state = try DaemonState(all, wanted: sessions)
    // BIRD derives this time anew for each response, so its milliseconds vary.
    let changed = try show("status").first { $0.words.starts(with: ["Last", "reconfiguration"]) }
    state.revision = String(changed?.words.joined(separator: " ").prefix { $0 != "." } ?? "")
    let learnt = Set(all.map { "[\($0.name)" })
    for address in addresses {
      state.exports[address] = []
      for session in state.sessions where session.carries(address.family) {
        let routes = try show("route \(address)/\(address.bitCount) exported '\(session.name)'")
        let sources = routes.filter { $0.code == Code.route }.compactMap { $0.words.first { $0.first == "[" } }
        if sources.contains(where: { !learnt.contains(String($0)) }) { state.exports[address]?.insert(session.name) }
      }
    }
    return state
  }

  private static func code(of line: ArraySlice<UInt8>) -> Int? {
    guard line.count > 4, line.prefix(4).allSatisfy({ (48...57).contains($0) }) else { return nil }
    return line.prefix(4).reduce(0) { $0 * 10 + Int($1 - 48) }
  }

  private static func lines(_ response: [UInt8]) -> [Line] {
    var current = 0
    return response.split(separator: 10).map { line in
      let own = code(of: line)
      current = own ?? current
      let words = line.dropFirst(own == nil ? 0 : 5).split(separator: 32)
      return (current, words.map { Substring(decoding: $0, as: UTF8.self) })
    }
  }

  private static func sessions(_ lines: [Line], watched: Set<String>) -> [Session] {
    lines.indices.compactMap { index in
      let (code, words) = lines[index]
      guard code == Code.protocolRow, words.count > 3, words[1] == "BGP" else { return nil }
      let details = lines[(index + 1)...].prefix { $0.code != Code.protocolRow }
      return session(Session(name: String(words[0]), state: String(words[3])), details, watched: watched)
    }
  }

  /// Nil for a protocol that only accepts dynamic neighbours, each of which has a protocol of its own.
  private static func session(_ row: Session, _ details: ArraySlice<Line>, watched: Set<String>) -> Session? {
    var session = row
    var channel: IPAddress.Family?
    var (isLocal, asksToKeep, routerKeeps) = (false, false, false)
    for (_, words) in details where words.count > 1 {
      let value = words.dropFirst(2).joined(separator: " ")
      switch (words[0], words[1]) {
      case ("Neighbor", "range:"): return nil
      case ("BGP", "state:"): session.state = value.shown
      case ("Neighbor", "address:"): (session.neighbour, session.hasBFD) = (value, watched.contains(value))
      case ("Neighbor", "graceful"): session.isRouterRestarting = value == "restart active"
      case (let side, "capabilities"): isLocal = side == "Local"
      case ("AF", "supported:") where isLocal && !value.isEmpty: asksToKeep = true
      case ("Graceful", "restart") where !isLocal: routerKeeps = true
      case ("Hold", "timer:"): session.holdSeconds = value.split(separator: "/").last.flatMap { Int($0) }
      case ("Last", "error:"): session.lastError = value.shown
      case ("Channel", let kind): channel = kind == "ipv4" ? .v4 : kind == "ipv6" ? .v6 : nil
      case ("State:", let state):
        if let channel, state == "UP" || !session.isEstablished { session.families.insert(channel) }
      default: break
      }
    }
    session.restartsGracefully = asksToKeep && routerKeeps
    return session
  }
}

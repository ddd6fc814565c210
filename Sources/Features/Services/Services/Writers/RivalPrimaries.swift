// A server that calls itself primary beside the writer does not replicate from it. As the next writer, it would lack acknowledged writes.

struct RivalPrimaries: Sendable {
  /// That is 10 s. After a failover by other means, the checks pass the dead writer a little longer.
  static let tickLimit: Int = 40

  /// By server: the ticks for which it was up beside the writer.
  private var tickCounts: [String: Int] = [:]

  func contains(_ address: String) -> Bool { tickCounts[address] == Self.tickLimit }

  mutating func note(_ servers: [WriterChoice.Server], writer: String?, ticks: Int) {
    let present: WriterChoice.Server? = servers.first { $0.address == writer }
    // Somebody has demoted the writer on purpose.
    if present?.isReplica == true { return tickCounts = [:] }
    let before: [String: Int] = tickCounts
    tickCounts = [:]
    for server in servers where server.address != writer && server.verdict != .down {
      let isBeside: Bool = present?.verdict == .up && server.verdict == .up
      tickCounts[server.address] = min(before[server.address, default: 0] + (isBeside ? ticks : 0), Self.tickLimit)
    }
  }
}

// The limits at which the balancer turns clients away. The next holder would get the same load, so these move no VIP.

internal import APIModel
internal import AgentKit
internal import Control

extension Verdict {
  mutating func judgeShortages() {
    for shortage in sources.view.balancer?.shortages ?? [] {
      let (cause, remedy): (String, String) = Self.describe(shortage)
      add(.limitReached, .process("balancer"), "new clients are failing, because \(cause)", remedy: remedy)
    }
  }

  private static func describe(_ shortage: Shortage) -> (cause: String, remedy: String) {
    let (name, limit): (String, Int) = (shortage.name, shortage.limit)
    return switch shortage.kind {
    case .listenerConnections:
      (
        "listener \(name) is at its limit of \(limit) connections",
        "raise limits.connections, or set limits.connections_per_source if a few clients hold them"
      )
    case .serverConnections:
      (
        "the servers of pool \(name) are at max_connections",
        "add servers, or raise max_connections or the pool's queue"
      )
    case .threadConnections:
      (
        "a thread of the balancer is at its limit of \(limit) connections",
        "raise limits.connections, and LimitNOFILE in the systemd unit if the status warns of the open file limit"
      )
    case .threadStreams:
      (
        "a thread of the balancer is at its limit of \(limit) HTTP/2 streams",
        "raise limits.connections, or lower limits.streams"
      )
    case .descriptors:
      (
        "the balancer has no free file descriptor",
        "raise LimitNOFILE in the systemd unit and restart the agent, or raise fs.file-max"
      )
    case .ports:
      (
        "this node has no free local port towards a server of pool \(name)",
        "widen net.ipv4.ip_local_port_range, or give the pool more servers"
      )
    case .memory: ("the kernel has no memory for more sockets", "add memory, or lower limits.connections")
    }
  }
}

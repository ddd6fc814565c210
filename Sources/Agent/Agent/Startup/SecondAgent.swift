// An agent with its own directories passes the locks, but must not touch the gate and the addresses of one that is at work.

internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives

enum SecondAgent {
  /// Throws `StartFailure` if the busy ports are another agent's.
  static func refuse(_ busy: [BusyPort], _ elector: ElectorConfiguration?) throws {
    guard !busy.isEmpty else { return }
    func failure(_ endpoint: Endpoint, _ owner: String) -> StartFailure {
      StartFailure(
        "\(SystemError("listen on \(endpoint)", code: SystemError.addressInUse)) by \(owner) "
          + "(stop it; a second agent needs its own network namespace)")
    }
    let sockets: [Set<UInt64>] = busy.map(\.sockets)
    let owners: [UInt64: [PortOwner]] = PortOwner.find(Set(sockets.joined()))
    for (port, inodes) in zip(busy, sockets) {
      if let twin: PortOwner = inodes.flatMap({ owners[$0] ?? [] }).first(where: \.isTwin) {
        throw failure(port.endpoint, "another agent with pid \(twin.pid)")
      }
    }
    // The other agent may be in a container, or wait for the same ports. Only agents use the cluster's port.
    guard let elector, let own: MemberConfiguration = elector.members.first(where: { $0.name == elector.node }) else {
      return
    }
    let channel: Endpoint = Endpoint(address: own.address, port: elector.group.port)
    if !PortOwner.sockets(at: channel, isUDP: false).isEmpty { throw failure(channel, "another agent") }
  }
}

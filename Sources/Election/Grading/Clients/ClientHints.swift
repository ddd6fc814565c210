// The verdicts of the members' rules and probes on this member's ports and its failing clients.

internal import Control
internal import Findings
internal import Primitives

struct ClientHints: Sendable {
  var blockedPorts: Set<UInt16> = []
  var own: NetworkSights?
  /// Of the other living voters.
  var others: [NetworkSights] = []

  func about(_ group: ClientGroup, ports: [UInt16]) -> ClientWatch.Hints {
    var hints: ClientWatch.Hints = ClientWatch.Hints()
    hints.blocksPort = !blockedPorts.isDisjoint(with: ports)
    hints.ruling = { ruling(on: FailingClient($0, in: group, port: $1)) }
    return hints
  }

  /// A member whose rules are unknown may admit the client.
  private func ruling(on client: FailingClient) -> ClientWatch.Ruling {
    let all: [NetworkSights?] = [own] + others
    if all.contains(where: { $0?.droppedClients == nil || $0?.passedClients?.contains(client) == true }) {
      return .counts
    }
    return all.allSatisfy { $0?.droppedClients?.contains(client) == true } ? .barred : .pending
  }
}

extension FailingClient {
  init(_ source: IPAddress, in group: ClientGroup, port: UInt16) {
    self.init(source, at: VIPPort(group.vip, group.address, TransportPort(port)))
  }
}

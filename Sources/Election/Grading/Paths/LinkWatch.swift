// Judges one interface by its gateways and a few members. One clean neighbour clears the link, so a gateway settles the blame
// within a pair.

package import Primitives

package struct LinkWatch: Sendable {
  /// A single echo passes a lossy link too often, so all neighbours get bursts for this many rounds after a loss.
  private static let suspectRounds: Int = 3

  private var neighbours: [IPAddress: NeighbourWatch] = [:]
  private var gateways: [IPAddress] = []
  private var sent: [IPAddress: Probes] = [:]
  private var suspicion: Int = 0
  /// In the last round.
  package private(set) var passesLargePackets: Bool = false

  package init() {}

  /// Returns the probes of the next round.
  package mutating func begin(gateways: [IPAddress], members: [IPAddress]) -> [IPAddress: Probes] {
    let before: [IPAddress: NeighbourWatch] = exchange(&neighbours, with: [:])
    for address in gateways + members { neighbours[address] = before[address] ?? NeighbourWatch() }
    self.gateways = gateways
    sent = neighbours.reduce(into: [:]) {
      $0[$1.key] = $1.value.probes(isLinkSuspect: suspicion > 0, isGateway: gateways.contains($1.key))
    }
    return sent
  }

  package mutating func end(_ answered: [IPAddress: Probes]) {
    for (address, probes) in sent { neighbours[address]?.take(answered[address] ?? Probes(), of: probes) }
    passesLargePackets = answered.values.contains { $0.largeEchoes > 0 }
    let hasLoss: Bool = neighbours.values.contains { $0.hasBeenClean && $0.isClean == false }
    suspicion = hasLoss ? Self.suspectRounds : max(0, suspicion - 1)
  }

  /// All neighbours are silent, among them a gateway that has responded before.
  package var mayBeDeaf: Bool { isSilent && gateways.contains { neighbours[$0]?.hasResponded == true } }

  package var isSilent: Bool { !neighbours.values.contains { $0.responds == true } }

  /// Nil without a verdict. A gateway that has never been clean may just have a smaller MTU.
  package var isClean: Bool? {
    let counted: [Bool] = neighbours.filter { $1.hasBeenClean || !gateways.contains($0) }.compactMap(\.value.isClean)
    return counted.isEmpty ? nil : counted.contains(true)
  }

  /// Two members alone cannot tell which of their links is at fault, so a pass is no advantage.
  package var canSettleBlame: Bool {
    gateways.contains { neighbours[$0]?.hasBeenClean == true } || neighbours.count - gateways.count > 1
  }

  /// Many routers ignore a sender outside their subnet, so their silence counts only after a response.
  package func responds(_ gateway: IPAddress, isInOwnSubnet: Bool) -> Bool? {
    isInOwnSubnet || neighbours[gateway]?.hasResponded == true ? neighbours[gateway]?.responds : nil
  }
}

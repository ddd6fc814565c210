// The gate's words for steering, as GateLayout.h and SteeringLayout.h in CGate/kernel describe them.

package import Primitives

extension GateDeadlines {
  private enum NodeWord: Int {
    case alive, own, tunnel, reached, present, mtu, token, otherToken
    case stopped = 14
    case name = 16
    case addressFirst = 32
    case addressLast = 48
    case seatToken = 64
    case responses = 80
  }

  package enum TunnelCounter: Int, CaseIterable, Sendable { case refusals = 10, unclaimed, rejected, throttled }

  // MARK: With each heartbeat

  /// The masks have one bit for each seat.
  package func setView(of slot: Int, ready: UInt16, holder: UInt16) {
    store(1 << 48 | UInt64(holder) << 32 | UInt64(ready), .view, slot)
  }

  package func steer(_ slot: Int, until deadline: Instant) { store(deadline, .steer, slot) }

  package func stopSteering(_ slot: Int) {
    store(0, .steer, slot)
    store(0, .view, slot)
  }

  package func keepTunnel(seat: Int, until deadline: Instant) {
    store(1 << UInt64(seat), .own)
    store(deadline, .node, NodeWord.alive.rawValue)
  }

  // MARK: With each round of probes

  /// Packets from the tunnel enter by `link`. While the slot is shut, this node looks for its neighbours as `own`.
  package func setLink(of slot: Int, to link: UInt32, own: LinkAddresses) {
    store(UInt64(link), .link, slot)
    store(own, slot)
  }

  package func setTunnel(device: UInt32, mtu: Int, tokens: [SteeringTunnel.Token]) {
    store(UInt64(device), .tunnel)
    store(UInt64(clamping: mtu), .mtu)
    store(tokens.last?.word ?? 0, .otherToken)
    store(tokens.first?.word ?? 0, .token)
  }

  package func setSeat(_ seat: Int, name: NodeName, address: IPAddress, token: SteeringTunnel.Token) {
    let halves = address.v4Value.map { (0, 0xffff << 32 | UInt64($0)) } ?? (address.high, address.low)
    store(StableHash.hash(name.text), .name, seat: seat)
    store(halves.0.bigEndian, .addressFirst, seat: seat)
    store(halves.1.bigEndian, .addressLast, seat: seat)
    store(token.word, .seatToken, seat: seat)
  }

  package func setPeers(reached: UInt16, present: UInt16, stopped: UInt16) {
    store(UInt64(stopped), .stopped)
    store(UInt64(present), .present)
    store(UInt64(reached), .reached)
  }

  package func responseCount(of seat: Int) -> UInt64 { load(.node, NodeWord.responses.rawValue + seat) }
  package func steeringDeadline(of slot: Int) -> Instant { Instant(nanoseconds: Int64(clamping: load(.steer, slot))) }
  package func readySeats(of slot: Int) -> UInt16 { UInt16(truncatingIfNeeded: load(.view, slot)) }
  package func acceptedCount(of slot: Int) -> UInt64 { load(.accepted, slot) }
  package func count(_ counter: TunnelCounter) -> UInt64 { load(.node, counter.rawValue) }

  private func store(_ value: UInt64, _ word: NodeWord, seat: Int = 0) { store(value, .node, word.rawValue + seat) }
}

// Flows and their pins, in the words of CGate/kernel/direct.bpf.h.

package import Control
package import Primitives

extension IPAddress {
  /// Sixteen bytes in network order; an IPv4 address in its mapped form.
  var words: [UInt64] { [high.bigEndian, (family == .v4 ? 0xffff << 32 | low : low).bigEndian] }
}

/// A VIP's address with a port and a protocol.
package struct DirectPort: Hashable, Sendable {
  private static let tcp: UInt64 = 6
  private static let udp: UInt64 = 17

  fileprivate let first, last, rest: UInt64

  package var words: [UInt64] { [first, last, rest] }
  package var id: UInt64 { StableHash.combine(StableHash.combine(first, last), rest) }
  package var isUDP: Bool { rest >> 32 == Self.udp }
  var withoutNumber: Self { Self(first: first, last: last, rest: rest & ~0xffff_ffff) }
}

extension DirectPort {
  package init(_ bind: DirectListener.Bind) {
    let (address, number) = (bind.endpoint.address.words, UInt64(bind.endpoint.port.bigEndian))
    self.init(first: address[0], last: address[1], rest: (bind.isUDP ? Self.udp : Self.tcp) << 32 | number << 16)
  }
}

package struct Flow: Hashable, Sendable {
  static let wordCount = 5

  package let port: DirectPort
  private let clientFirst, clientLast: UInt64
  private let clientPort: UInt16

  package init(words: ArraySlice<UInt64>) {
    let at = words.startIndex
    (clientFirst, clientLast, clientPort) = (words[at], words[at + 1], UInt16(truncatingIfNeeded: words[at + 4]))
    port = DirectPort(first: words[at + 2], last: words[at + 3], rest: words[at + 4] & ~0xffff)
  }

  var clientHash: UInt64 { StableHash.combine(clientFirst, clientLast) }
  package var words: [UInt64] { [clientFirst, clientLast, port.first, port.last, port.rest | UInt64(clientPort)] }
}

package struct Pin: Equatable, Sendable {
  /// A TCP pin is tentative until its second segment, and closed after the client's FIN or RST.
  package enum Phase: UInt16, Sendable { case tentative, established, closed }

  static let wordCount = 3
  /// Around a move, two members may see packets of one flow within this time.
  private static let overlap = TimeSpan.seconds(1)

  package var server: ServerID
  /// On the boot clock. A copy may be older than this node's boot.
  package var seenAt: Instant
  package var phase: Phase
  /// Another member has seen the flow's latest packet.
  package var isCopy: Bool
  let row: UInt16

  package init(words: ArraySlice<UInt64>) {
    let at = words.startIndex
    server = ServerID(word: words[at])
    seenAt = Instant(nanoseconds: Int64(bitPattern: words[at + 1]))
    row = UInt16(words[at + 2] % UInt64(Rendezvous.rowCount))
    phase = Phase(rawValue: UInt16(truncatingIfNeeded: words[at + 2] >> 32)) ?? .established
    isCopy = words[at + 2] >> 48 != 0
  }

  package var words: [UInt64] {
    let flags: UInt64 = UInt64(phase.rawValue) << 32 | (isCopy ? 1 << 48 : 0)
    return [server.word, UInt64(bitPattern: seenAt.nanoseconds), flags | UInt64(row)]
  }

  /// The later packet decides, but a copy never redirects a flow that passes this node.
  package func merged(with copy: Pin, now: Instant) -> Pin {
    var later = copy.seenAt > seenAt ? copy : self
    guard copy.server == server else { return !isCopy && now - seenAt < Self.overlap ? self : later }
    // The FIN may pass one member and the last ACK another.
    if !isCopy, later.seenAt - min(seenAt, copy.seenAt) < Self.overlap, phase == .closed || copy.phase == .closed {
      (later.phase, later.isCopy) = (.closed, false)
    } else if isCopy, copy.phase == .closed, seenAt - copy.seenAt < Self.overlap {
      // A copy's time includes its delay, so an earlier copy can seem later than the FIN.
      later.phase = .closed
    } else if later.phase == .tentative, copy.phase == .established {
      later.phase = .established
    }
    return later
  }
}

/// Pins on their way to another member. Clocks differ, so each has its age in place of its time.
package struct PinBatch: Codable, Equatable, Sendable {
  /// So many fit into a frame of the agents' channel.
  private static let maximumCount = 256
  private static let entryCount = Flow.wordCount + Pin.wordCount

  private var words: [UInt64] = []

  package static func batches(of pins: [(flow: Flow, pin: Pin)], now: Instant) -> [Self] {
    stride(from: 0, to: pins.count, by: maximumCount).map { start in
      var batch = Self()
      for (flow, var pin) in pins[start...].prefix(maximumCount) {
        (pin.seenAt, pin.isCopy) = (Instant(nanoseconds: max(0, (now - pin.seenAt).nanoseconds)), true)
        batch.words += flow.words + pin.words
      }
      return batch
    }
  }

  package func pins(now: Instant) -> [(flow: Flow, pin: Pin)] {
    (0..<words.count / Self.entryCount).compactMap { index in
      let entry = words[(index * Self.entryCount)...]
      var pin = Pin(words: entry.dropFirst(Flow.wordCount))
      guard (0...PinTracker.longestIdle.nanoseconds).contains(pin.seenAt.nanoseconds) else { return nil }
      pin.seenAt = Instant(nanoseconds: now.nanoseconds - pin.seenAt.nanoseconds)
      return (Flow(words: entry), pin)
    }
  }
}

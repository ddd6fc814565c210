// Sends one round of probes and counts the responses, below this host's firewall.

internal import Grading
internal import Kernel
internal import Primitives
internal import Wire

struct ProbeSender: Sendable {
  /// By interface and neighbour.
  typealias Round = [UInt32: [IPAddress: Probes]]

  private struct Echo {
    let link: UInt32
    let target: IPAddress
    let isLarge: Bool
  }

  final class Socket: Sendable {
    let packets: PacketSocket
    init() throws(SystemError) { packets = try PacketSocket() }
  }

  private static let timeout: TimeSpan = .milliseconds(400)
  /// Clients behind a router send no jumbo frames.
  private static let largestSize: Int = 1_500
  /// A flood ends the round after this many frames.
  private static let maximumReadCount: Int = 4_096

  private var macs: [UInt32: [IPAddress: UInt64]] = [:]

  /// Blocks until all responses have arrived, or for `timeout`.
  mutating func play(_ round: Round, on links: [UInt32: PathSurvey.Link]) throws(SystemError) -> Round {
    let frames: ProbeFrames = ProbeFrames(token: .random(in: 1 ... .max))
    // An open socket slows down every incoming packet of its EtherType, so none outlasts the round.
    var sockets: [ProbeFrames.Kind: Socket] = [:]
    defer { for kind in ProbeFrames.Kind.allCases { sockets[kind] = nil } }
    func send(_ frame: [UInt8], _ kind: ProbeFrames.Kind, through link: UInt32) throws(SystemError) {
      let socket: Socket = if let open: Socket = sockets[kind] { open } else { try Socket() }
      if sockets.updateValue(socket, forKey: kind) == nil {
        try socket.packets.watch(etherType: frames.filter(for: kind).etherType, fields: frames.filter(for: kind).fields)
      }
      // A frame that cannot be sent counts as lost.
      frame.withUnsafeBytes { _ = try? socket.packets.send($0, interface: link) }
    }
    var echoes: [UInt32: Echo] = [:]
    macs = macs.filter { links[$0.key] != nil }
    for (index, neighbours) in round {
      macs[index] = macs[index]?.filter { neighbours[$0.key] != nil } ?? [:]
      for (target, probes) in neighbours {
        guard let link: PathSurvey.Link = links[index], let source: IPAddress = link.source(for: target) else {
          continue
        }
        // Replies to clients follow a static entry, even if the gateway has another hardware address by now.
        let fixed: UInt64? = link.gateways.contains(target) ? Neighbours.staticEntry(for: target, on: index) : nil
        let (size, mac): (Int, UInt64?) = (min(link.mtu, Self.largestSize), fixed ?? macs[index]?[target])
        func ends(_ mac: UInt64?) -> ProbeFrames.Ends {
          .init(from: source, at: link.hardwareAddress, to: target, at: mac)
        }
        // The large echoes go first, so a rate limit does not look like a wrong MTU.
        for number in 0..<probes.largeEchoes + probes.smallEchoes {
          let (serial, isLarge): (UInt32, Bool) = (UInt32(echoes.count), number < probes.largeEchoes)
          echoes[serial] = Echo(link: index, target: target, isLarge: isLarge)
          let frame: [UInt8] = frames.echo(
            ends(mac), serial: serial, size: isLarge ? size : nil, isFragmented: false, hopLimit: 64)[0]
          try send(frame, target.family == .v4 ? .echo4 : .echo6, through: index)
        }
        for _ in 0..<probes.solicitations {
          let frame: [UInt8] =
            probes.isSearch ? frames.solicitation(ends(fixed)) : frames.solicitation(ends(mac), size: size)
          try send(frame, target.family == .v4 ? .arp : .discovery, through: index)
        }
      }
    }
    return try collect(round, echoes, from: Array(sockets.values))
  }

  private mutating func collect(_ round: Round, _ sent: [UInt32: Echo], from sockets: [Socket]) throws(SystemError)
    -> Round
  {
    let poller: Poller = try Poller(capacity: 1)
    for (number, socket) in sockets.enumerated() {
      try poller.add(socket.packets.descriptor.raw, .read, token: UInt64(number))
    }
    var echoes: [UInt32: Echo] = sent
    var solicitations: Int = round.values.flatMap(\.values).reduce(0) { $0 + $1.solicitations }
    var answered: Round = round.mapValues { $0.mapValues { _ in Probes() } }
    var buffer: [UInt8] = [UInt8](repeating: 0, count: ProbeResponse.readByteCount)
    let deadline: Instant = Clock.monotonic + Self.timeout
    for _ in 0..<Self.maximumReadCount {
      let left: TimeSpan = max(.zero, deadline - Clock.monotonic)
      guard solicitations + echoes.count > 0 else { break }
      guard poller.wait(timeout: left) > 0 else { if left == .zero { break } else { continue } }
      let socket: Socket = sockets[Int(poller.token(0))]
      guard let (count, link) = buffer.withUnsafeMutableBytes({ socket.packets.receive($0) }) else { continue }
      switch ProbeResponse(frame: buffer.prefix(count)) {
      case .echo(let serial)?:
        guard let echo: Echo = echoes.removeValue(forKey: serial) else { continue }
        if echo.isLarge {
          answered[echo.link]?[echo.target]?.largeEchoes += 1
        } else {
          answered[echo.link]?[echo.target]?.smallEchoes += 1
        }
      case .neighbour(let address, let mac)?:
        guard answered[link]?[address]?.solicitations ?? 0 < round[link]?[address]?.solicitations ?? 0 else { continue }
        macs[link]?[address] = mac
        answered[link]?[address]?.solicitations += 1
        solicitations -= 1
      case nil: continue
      }
    }
    return answered
  }
}

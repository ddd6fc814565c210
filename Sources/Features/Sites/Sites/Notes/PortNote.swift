// The datagram with which a fixed site has another site connect to its clients' ports.
// Between the members of one site, it lists the ports that were ever open: see `PortSurvey.history`.

package import Primitives

package struct PortNote: Equatable, Sendable {
  /// Further endpoints are not checked.
  static let maximumEndpointCount = 48
  private static let magic: UInt32 = 0x4166_5001

  package let isReply: Bool
  package let from: SiteID
  package let to: SiteID
  /// A reply repeats that of its question.
  let stamp: SiteMessage.Stamp
  /// In a reply: whether each one accepts connections. It lacks those that its sender cannot check.
  package var endpoints: [Endpoint: Bool] = [:]
  /// Between members: a hash of the name of each endpoint's listener.
  var listeners: [Endpoint: UInt16] = [:]

  package func reply(_ results: [Endpoint: Bool]) -> PortNote {
    PortNote(isReply: true, from: to, to: from, stamp: stamp, endpoints: results)
  }
}

extension PortNote {
  package var bytes: [UInt8] {
    var out = SiteMessage.Writer()
    out.put(Self.magic)
    out.putFlags([isReply])
    out.put(from.raw)
    out.put(to.raw)
    out.putStamp(stamp)
    out.put(UInt8(endpoints.count))
    for (endpoint, isOpen) in endpoints.sorted(by: { ($0.key.address, $0.key.port) < ($1.key.address, $1.key.port) }) {
      out.putAddress(endpoint.address)
      out.put(endpoint.port)
      out.putFlags([isOpen])
      if from == to { out.put(listeners[endpoint] ?? 0) }
    }
    return out.bytes
  }

  /// Nil for other messages and broken bytes. Bytes after the message are left to later versions.
  package init?(_ bytes: ArraySlice<UInt8>) {
    var input = SiteMessage.Input(rest: bytes)
    guard input.take(UInt32.self) == Self.magic else { return nil }
    self.init(
      isReply: input.take(UInt8.self) & 1 != 0, from: SiteID(raw: input.take()), to: SiteID(raw: input.take()),
      stamp: input.takeStamp())
    for _ in input.takeCount(Self.maximumEndpointCount) {
      let endpoint = Endpoint(address: input.takeAddress(), port: input.take())
      endpoints[endpoint] = input.take(UInt8.self) & 1 != 0
      if from == to { listeners[endpoint] = input.take(UInt16.self) }
    }
    if input.isBroken { return nil }
  }
}

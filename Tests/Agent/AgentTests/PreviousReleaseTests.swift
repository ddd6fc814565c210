// The hello and the report beside release 0.3.0. The private types are that release's view of them.

import AgentKit
import Control
import Intents
import Primitives
import Testing

@Suite struct `A member beside the previous release` {
  private let node = NodeName("n1")!

  private struct Hello: Codable, Equatable {
    var node: NodeName
    var version: String
    var intentsDigest: UInt64
  }

  private struct Report: Decodable { var reloadsJointly: Bool? }

  private struct Sights: Codable {
    var unicastOnly: [NodeName] = []
    var claims: [String: String] = [:]
    var listeners: [ListenerProbe]?
    var vipListeners: [ListenerProbe]?
  }

  private func read<Value: Decodable>(_ sent: some Encodable, as type: Value.Type) throws -> Value {
    try MessageCoding.decode(type, from: MessageCoding.encode(sent))
  }

  @Test func `exchanges hellos with it`() throws {
    let (own, theirs) = (
      ChannelHello(node: node, version: "1", intentsDigest: 7), Hello(node: node, version: "1", intentsDigest: 7)
    )
    #expect(try read(own, as: Hello.self) == theirs)
    #expect(try read(own, as: ChannelHello.self).level == .current)
    #expect(try read(theirs, as: ChannelHello.self).level == nil)
  }

  @Test func `reports that it takes part in a reload of all members`() throws {
    #expect(try read(ClusterStep(node: node, intents: Intents()).report, as: Report.self).reloadsJointly == true)
  }

  @Test func `exchanges the probes at addresses and at VIPs with it`() throws {
    let probes = [nil, IPAddress("192.0.2.100")].map { ListenerProbe(member: node, port: 80, isOpen: true, vip: $0) }
    var own = NetworkSights()
    own.add(probes)
    #expect(try read(own, as: Sights.self).listeners == probes)
    let theirs = Sights(listeners: [probes[0]], vipListeners: [probes[1]])
    #expect(try read(theirs, as: NetworkSights.self).probes == probes)
  }
}

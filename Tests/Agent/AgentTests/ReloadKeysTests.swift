// Which keys a running agent takes over, and which would leave it alone.

import Agent
import Agent
import Control
import Cryptography
import Primitives
import Testing
import Control
import Cryptography
import Primitives
import Testing

import Agent

@Suite struct ReloadKeysTests {
  private static let old = [UInt8](repeating: 1, count: 32)
  private static let new = [UInt8](repeating: 2, count: 32)
  private let names = ["n1", "n2", "n3"].map { NodeName($0)! }

  private func configuration(_ keys: [[UInt8]]) -> ElectorConfiguration {
    ElectorConfiguration(
      clusterName: "z", node: names[0], interfaces: ["eth0"], group: Endpoint("239.255.70.76:7076")!, keys: keys,
      heartbeat: .milliseconds(10), deadAfter: 3, aloneAfter: .seconds(5),
      members: names.enumerated().map { index, name in
        MemberConfiguration(name: name, addresses: [IPAddress("192.0.2.1\(index + 1)")!], role: .voter)
      }, vips: [], digest: 0)
  }

  private func member(
    _ index: Int, _ state: MemberStatus.State = .alive, hasOurKey: Bool = true, other: [UInt8]? = nil,
    refused: RefusedMember? = nil
  ) -> MemberStatus {
    MemberStatus(
      name: names[index], state: state, draining: false, roundTrip: nil, lossIn: nil, lossOut: nil, lastHeardAgo: nil,
      configurationDigest: nil, intentsDigest: nil, softwareVersion: nil, refused: refused,
      otherKeyID: other.map { HeartbeatAuthenticator(clusterKeys: [$0]).signingKeyID }, hasOurKey: hasOurKey)
  }

  private func obstacle(_ before: [[UInt8]], _ after: [[UInt8]], _ members: [MemberStatus]) -> String? {
    ReloadKeys.obstacle(from: configuration(before), to: configuration(after), members: members)
  }

  @Test func `a key that nobody else has is refused, with the order of steps`() throws {
    let (old, new) = (Self.old, Self.new)
    let words = try #require(obstacle([old], [new], [member(0), member(1), member(2)]))
    #expect(words.hasPrefix("cluster.key: n2 and n3 do not accept the new key"))
    #expect(words.contains("first set `key: [file:new, file:old]` and run `afloat reload` on every node; then"))
    #expect(words.contains("then do the same with `key: file:new`"))
    let one = obstacle([old], [new], [member(0), member(1, other: new), member(2)])
    #expect(one?.hasPrefix("cluster.key: n3 does not accept") == true)
  }

  @Test func `an exchange by way of both keys is taken over`() {
    let (old, new) = (Self.old, Self.new)
    let all = [member(0), member(1), member(2)]
    #expect(obstacle([old], [old], all) == nil)
    #expect(obstacle([old], [new, old], all) == nil && obstacle([old], [old, new], all) == nil)
    #expect(obstacle([new, old], [new], all) == nil)
    #expect(obstacle([old, new], [new], all) == nil)
    let early = obstacle([new, old], [new], [member(0), member(1), member(2, hasOurKey: false)])
    #expect(early != nil, "n3 has not had its turn")
  }

  @Test func `what members say to accept counts more than what was heard`() {
    let (old, new) = (Self.old, Self.new)
    func obstacle(_ after: [UInt8], _ theirs: [[UInt8]], hasOurKey: Bool = true) -> String? {
      ReloadKeys.obstacle(
        from: configuration([new, old]), to: configuration([after]),
        members: [member(0), member(1, hasOurKey: hasOurKey)],
        accepted: [names[1]: ReloadKeys.names(of: theirs)])
    }
    #expect(obstacle(old, [new])?.hasPrefix("cluster.key: n2 does not accept") == true, "it has dropped the old one")
    #expect(obstacle(old, [new, old]) == nil && obstacle(new, [new]) == nil && obstacle(new, [old, new]) == nil)
    #expect(obstacle(new, [old], hasOurKey: false) != nil)
    #expect(obstacle(new, [old]) == nil, "its word is older than its heartbeats")
  }

  @Test func `a waiting reload accepts a member's report, but not its silence`() {
    let (old, new) = (Self.old, Self.new)
    var evidence: ReloadKeys.Evidence = ReloadKeys.Evidence()
    func isRefused(after state: MemberStatus.State, _ theirs: [[UInt8]]?) -> Bool {
      evidence.add(
        members: [member(0), member(1, state, hasOurKey: false)],
        accepted: theirs.map { [names[1]: ReloadKeys.names(of: $0)] } ?? [:])
      return ReloadKeys.obstacle(
        from: configuration([old, new]), to: configuration([new]), members: evidence.members,
        accepted: evidence.accepted) != nil
    }
    #expect(isRefused(after: .alive, [old]))
    #expect(isRefused(after: .alive, nil))
    #expect(isRefused(after: .dead, nil))
    #expect(!isRefused(after: .alive, [new, old]))
  }

  @Test func `a wrong key is mended, and a node that hears nobody may have any`() {
    let (old, new) = (Self.old, Self.new)
    let strange = RefusedMember(.otherKey, lasting: .seconds(9))
    let others = [1, 2].map { member($0, .dead, other: old, refused: strange) }
    #expect(obstacle([new], [old], [member(0)] + others) == nil)
    #expect(obstacle([old], [new], [member(0), member(1, .dead), member(2, .dead)]) == nil)
  }
}

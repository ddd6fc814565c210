// Every pair of phase and event. The product's table has a row for each event, and these have one for each phase.

import Balancer
import Testing

struct PhaseTests {
  private static let clientSteps: [ClientPhase: [ClientPhase.Event: ClientPhase]] = [
    .closed: [.opened: .head],
    .proxyHeader: [.proxyHeaderParsed: .head],
    .hello: [.helloParsed: .handshake, .tunnelBegan: .tunnel, .closingBegan: .closing, .lingeringBegan: .lingering],
    .handshake: [
      .handshakeCompleted: .head, .http2Began: .carrier, .tunnelBegan: .tunnel, .lingeringBegan: .lingering,
    ],
    .head: [
      .proxyHeaderExpected: .proxyHeader, .helloExpected: .hello, .http2Began: .carrier, .tunnelBegan: .tunnel,
      .headParsed: .waiting, .headWithBodyParsed: .body, .closingBegan: .closing, .lingeringBegan: .lingering,
    ],
    .body: [
      .bodyEnded: .waiting, .authBegan: .waiting, .fileBegan: .file, .closingBegan: .closing,
      .lingeringBegan: .lingering,
    ],
    .waiting: [
      .authBegan: .waiting, .authEnded: .head, .upgraded: .tunnel, .fileBegan: .file, .keptAlive: .head,
      .closingBegan: .closing, .lingeringBegan: .lingering,
    ],
    .tunnel: [:],
    .carrier: [.http2Ended: .closing],
    .file: [.keptAlive: .head, .closingBegan: .closing, .lingeringBegan: .lingering],
    .closing: [.closingBegan: .closing, .lingeringBegan: .lingering],
    .lingering: [:],
  ]

  private static let upstreamSteps: [UpstreamPhase: [UpstreamPhase.Event: UpstreamPhase]] = [
    .closed: [.opened: .connecting],
    .connecting: [.connected: .head, .tunnelConnected: .tunnel, .http2Connected: .carrier],
    .idle: [.leftPool: .head],
    .pinned: [.unpinned: .head],
    .head: [.headParsed: .body, .upgraded: .tunnel, .pooled: .idle, .http2Resumed: .carrier],
    .body: [.respondedEarly: .answered, .pooled: .idle, .pinned: .pinned],
    .answered: [.pooled: .idle, .pinned: .pinned],
    .tunnel: [:],
    .carrier: [.pooled: .idle],
  ]

  @Test(arguments: ClientPhase.allCases)
  func `a client's phase allows exactly its listed events`(phase: ClientPhase) throws {
    let steps = try #require(Self.clientSteps[phase])
    for event in ClientPhase.Event.allCases {
      let (target, isLegal) = phase.transition(event)
      #expect((isLegal ? target : nil) == steps[event], "\(event)")
    }
  }

  @Test(arguments: UpstreamPhase.allCases)
  func `a server connection's phase allows exactly its listed events`(phase: UpstreamPhase) throws {
    let steps = try #require(Self.upstreamSteps[phase])
    for event in UpstreamPhase.Event.allCases {
      let (target, isLegal) = phase.transition(event)
      #expect((isLegal ? target : nil) == steps[event], "\(event)")
    }
  }

  @Test func `every event is legal in some phase`() {
    #expect(Set(Self.clientSteps.values.flatMap(\.keys)) == Set(ClientPhase.Event.allCases))
    #expect(Set(Self.upstreamSteps.values.flatMap(\.keys)) == Set(UpstreamPhase.Event.allCases))
  }
}

// Pins whose server changes its address, loses its label, or restarts its agent.

import Control
import Direct
import Primitives
import Testing

struct ContinuityTests {
  private func moved(_ state: ServerState = .up) -> ServerStatus {
    var moved = server(9, state)
    moved.name = "s1"
    return moved
  }

  private func flows(_ scene: Scene) -> [String: Int]? {
    var tracker = PinTracker()
    return tracker.scan([(flow(), pin(1, 0))], layout: scene.layout, now: at(1)).flows["p"]
  }

  @Test func aPinFollowsItsServersName() {
    var scene = Scene([server(1)])
    scene.see([moved()])
    let entries = scene.layout.serverEntries
    #expect(flows(scene) == ["s1": 1] && entries.count == 2 && Set(entries.values).count == 1)
    scene.see([moved(.maint)])
    #expect(scene.layout.serverEntries.isEmpty)
  }

  @Test func anotherVoterKeepsTheNameWhileItHasPins() throws {
    var (first, second) = (Scene([server(1)]), Scene(nil))
    let message = try MessageCoding.encode(first.paths.names.keep([id(1)], now: at(100))[0])
    second.paths.names.hear(try MessageCoding.decode(ServerNames.Report.self, from: message), now: at(0))
    for pinned: Set in [[id(1)], []] {
      _ = second.paths.names.keep(pinned, now: at(100))
      second.see([moved()], seconds: 100)
      #expect((flows(second) == nil) == pinned.isEmpty)
    }
  }

  @Test func aVoterWaitsForALimitedTimeForTheOthersServers() {
    var awaited = AwaitedServers()
    let (without, with) = (Scene([server(1)]).states, Scene([server(1), server(2, .drain)]).states)
    awaited.advance(heard: ["p": ["s2"]], now: at(0))
    #expect(!awaited.areAll(in: without) && awaited.areAll(in: with))
    awaited.advance(heard: [:], now: at(10))
    #expect(awaited.areAll(in: without))
  }

  @Test(arguments: [false, true], [false, true])
  func onlyALastingStopResetsAVotersFlows(isStopped: Bool, isRecent: Bool) throws {
    let voter = try #require(NodeName("n1"))
    var scene = Scene(nil)
    (scene.resets, scene.paths.voters, scene.paths.unreachable) = (true, [address(1): voter], [voter])
    scene.paths.leaving = [voter]
    (scene.paths.stopped, scene.paths.expected) = (isStopped ? [voter] : [], isRecent ? [voter] : [])
    scene.see([server(1)])
    #expect(scene.table?.servers.isEmpty == (isStopped && !isRecent))
    #expect(scene.table?.obstacles == ["p/s1": .unreachableMember])
  }

  @Test(arguments: [(true, 4.0, false), (true, 5, true), (false, 2, false), (false, 3, true)])
  func datagramsWaitLongerForAPlannedRestart(isPlanned: Bool, seconds: Double, isDown: Bool) throws {
    let voter = try #require(NodeName("n1"))
    var (scene, absences) = (Scene(nil), VoterAbsences())
    (scene.paths.voters, scene.paths.leaving) = ([address(1): voter], isPlanned ? [voter] : [])
    _ = absences.advance(scene.paths, now: at(0))
    scene.paths.unreachable = [voter]
    scene.paths.expected = absences.advance(scene.paths, now: at(seconds))
    scene.see([server(1)])
    #expect(scene.table?.servers[id(1)]?.isDown == isDown && scene.table?.weights == [:])
  }
}

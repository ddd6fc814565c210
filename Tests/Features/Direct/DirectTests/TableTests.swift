// The tables that follow from the servers' states, and a node's eligibility at its start.

import Control
import Direct
import Primitives
import Testing

struct TableTests {
  @Test func aNewListenerNeedsNoSecondStatusIfTheFirstShowsItsServers() {
    var scene = Scene(nil)
    scene.changePool(to: [2], seconds: 10)
    scene.see([server(2)], seconds: 10, age: 0.01)
    #expect(scene.table?.weights == [id(2): 100])
  }

  @Test func aNewListenerTakesNoFormerServersFromAStatusThatPrecedesTheReload() {
    var scene = Scene(nil)
    scene.changePool(to: [2], seconds: 10)
    scene.see([server(1)], seconds: 13, age: 3.1)
    #expect(scene.table == nil)
    scene.see([server(2, .starting)], seconds: 14)
    #expect(scene.table == nil)
    scene.see([server(2)], seconds: 15)
    #expect(scene.table?.weights == [id(2): 100])
  }

  @Test func rowsFollowTheWeights() {
    let weights = [id(1): 100, id(2): 200, id(3): 690, id(4): 10, id(5): 0]
    let rows = Rendezvous.rows(weights, seed: 1)
    for (server, weight) in weights {
      let permille = rows.count { $0 == server } * 1_000 / rows.count
      #expect(abs(permille - weight) <= min(15, weight / 2))
    }
    // Members of different versions must agree.
    #expect(rows.reduce(0) { StableHash.combine($0, $1.word) } == 0x2dd_7501_cfc5_5d81)
  }

  @Test(arguments: [1, 3, 16]) func aNewServerMovesOnlyItsOwnRows(count: Int) {
    var weights = Dictionary(uniqueKeysWithValues: (1...count).map { (id($0), 10 * $0) })
    let before = Rendezvous.rows(weights, seed: 1)
    weights[id(99)] = 50
    #expect(Set(zip(before, Rendezvous.rows(weights, seed: 1)).filter { $0 != $1 }.map(\.1)) == [id(99)])
  }

  @Test func onlyMaintenanceEndsAllPins() throws {
    let servers = [
      server(1), server(2, .drain), server(3, .down), server(4, .maint), server(5, .backup), server(6, weight: 0),
    ]
    let table = try #require(Scene(servers).table)
    #expect(table.weights == [id(1): 100])
    #expect(table.servers.mapValues(\.isDown) == [id(1): false, id(2): false, id(3): true, id(5): false, id(6): false])
  }

  @Test func aBackupReplacesAServerOffTheLink() {
    let table = Scene([server(200), server(2, .backup)]).table
    #expect(table?.weights == [id(2): 100] && table?.obstacles == ["p/s200": .offLink])
  }

  @Test func aPoolWithoutHealthyServersHasNoRows() {
    let layout = Scene([server(1, .down)]).layout
    #expect(layout.isComplete && layout.pageEntries.isEmpty && layout.serverEntries.count == 1)
  }

  @Test func aVoterNeedsTheTunnelButNeitherLinkNorFamily() throws {
    var scene = Scene(nil)
    let name = try #require(NodeName("n2"))
    scene.vip = try #require(IPAddress("2001:db8::101"))
    scene.paths.voters[address(200)] = name
    scene.see([server(200), server(1)])
    #expect(scene.table?.servers.mapValues(\.path) == [id(200): .member(name)])
    scene.paths.unreachable = [name]
    scene.see(nil)
    #expect(
      scene.table?.weights == [:] && scene.table?.obstacles == ["p/s200": .unreachableMember, "p/s1": .needsIPv6])
    scene.hasTunnel = false
    scene.see(nil)
    #expect(scene.table?.obstacles["p/s200"] == .unlistedMember)
  }

  @Test func theTableOutlastsARestartOfTheBalancer() {
    var scene = Scene([server(1), server(2)])
    let before = scene.layout
    scene.see(nil, seconds: 1)
    scene.see([server(1), server(2, .starting)], seconds: 60)
    #expect(scene.layout == before)
    scene.see([server(1), server(2, .starting)], seconds: 70)
    #expect(scene.table?.weights == [id(1): 100])
  }

  @Test func aNewServerDoesNotDelayOtherChanges() {
    var scene = Scene([server(1), server(2)])
    scene.see([server(1), server(2, .down), server(3, .starting)])
    #expect(scene.table?.weights == [id(1): 100])
  }

  @Test func replacedServersStayUntilANewOneIsChecked() {
    var scene = Scene([server(1)])
    scene.see([server(2, .starting)])
    #expect(scene.table?.weights == [id(1): 100])
    scene.see([server(2), server(3, .starting)])
    #expect(scene.table?.weights == [id(2): 100])
  }

  @Test func `a voter gets no flows before its tunnel responds`() throws {
    let (voter, servers) = (try #require(NodeName("n2")), [server(1), server(2)])
    var scene = Scene(nil)
    (scene.paths.voters, scene.paths.untried) = ([address(2): voter], [voter])
    scene.see(servers)
    #expect(scene.table?.weights == [id(1): 100])
    scene.paths.untried = []
    scene.see(servers)
    #expect(scene.table?.weights.count == 2)
  }

  @Test func `a new UDP listener takes no datagram before it has a table`() {
    var scene = Scene([server(1, .starting)])
    scene.layout.isStarting = false
    #expect(scene.layout.bindEntries.count == 2)
    scene.see([server(1)])
    #expect(scene.layout.bindEntries.count == 4)
  }

  @Test func aListenerKeepsItsPoolUntilTheNextIsChecked() {
    var scene = Scene([server(1, .starting)])
    #expect(!scene.layout.isComplete && scene.layout.bindEntries.count == 4)
    scene.see([server(1)])
    let before = scene.layout
    scene.pool = "next"
    scene.see([server(2, .starting)])
    #expect(scene.layout == before)
    scene.see([server(2)])
    #expect(scene.layout.tables.values.map(\.weights) == [[id(2): 100]])
  }

  @Test func entriesHaveTheKernelsLayout() {
    func text(_ words: [UInt64]) -> String { words.withUnsafeBytes { Hexadecimal.text($0) } }
    let layout = Scene([server(1)]).layout
    #expect(layout.bindEntries.keys.map(text).contains("00000000000000000000ffffc00002650000003511000000"))
    #expect(
      layout.serverEntries.values.map(text) == ["00000000000000000000ffffc000020100000000000000000200000000000000"])
    #expect(layout.pageEntries.values.map(\.count) == Array(repeating: 256, count: 64))
    #expect(text(pin(1, 0, .closed, isCopy: true).words).hasSuffix("0000000002000100"))
  }

  @Test func aVoterWithoutAShareKeepsItsPinsUntilItWithdraws() throws {
    let voter = try #require(NodeName("n1"))
    var scene = Scene(nil)
    (scene.paths.voters, scene.paths.withoutShare) = ([address(1): voter], ["p": [voter]])
    scene.see([server(1), server(2)])
    #expect(scene.table?.serversInRows.map(\.name) == ["s2"] && scene.table?.servers[id(1)]?.isDown == false)
    scene.paths.withdrawn = ["p": [voter]]
    scene.see([server(1), server(2)])
    #expect(scene.table?.servers.values.map(\.name) == ["s2"])
  }

  @Test func aLeavingVoterKeepsItsPinsAndIsTheLastResort() throws {
    let voter = try #require(NodeName("n1"))
    var scene = Scene(nil)
    (scene.paths.voters, scene.paths.leaving) = ([address(1): voter], [voter])
    scene.see([server(1), server(2)])
    #expect(scene.table?.serversInRows.map(\.name) == ["s2"])
    #expect(scene.table?.servers[id(1)]?.isDown == false)
    scene.see([server(1), server(2, .down)])
    #expect(scene.table?.serversInRows.map(\.name) == ["s1"])
  }

  @Test(arguments: [(true, false, 0.2), (false, true, 1), (false, false, 5)])
  func aNodeWaitsOnceForTablesAndPins(responds: Bool, isDead: Bool, seconds: Double) throws {
    let peer = try #require(NodeName("n2"))
    var warmUp = WarmUp()
    func phase(_ time: Double, hasTables: Bool = true) -> WarmUp.Phase {
      warmUp.advance(hasTables: hasTables, peers: [peer], dead: isDead ? [peer] : [], now: at(time))
      return warmUp.phase
    }
    #expect([phase(-9, hasTables: false), phase(0), phase(seconds - 0.1)] == [.tables, .pins, .pins])
    if responds { warmUp.noteResponse(of: peer, isComplete: true, now: at(seconds)) }
    #expect([phase(seconds), phase(9, hasTables: false)] == [.done, .done])
  }
}

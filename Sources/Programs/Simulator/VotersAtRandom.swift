// Changes to the set of voters: other lists in the configurations, on one node after another, and wiped state folders.

import ClusterNode
import Primitives
import Quorum

extension Simulation {
  mutating func changeVotersAtRandom() {
    switch random.below(8) {
    case 0...4: for _ in 0...random.below(UInt64(count)) { changeVoters() }
    case 5: wipeFolder(Int(random.below(UInt64(count))))
    case 6: constrain()
    default: break
    }
  }

  /// A holder keeps links with some, who hear everybody: the others can have a successor, and it does not learn of that.
  private mutating func constrain() {
    let holder = hosts.firstIndex { $0.claims != 0 } ?? 0
    let side = random.next()
    note("n\(holder + 1) is cut off from some")
    for other in 0..<count where other != holder && side >> UInt64(other) & 1 == 1 {
      network.set(holder, other, path: nil, up: false, at: now)
      network.set(other, holder, path: nil, up: false, at: now)
    }
  }

  /// One more node takes the next list.
  private mutating func changeVoters() {
    let stage = hosts.map(\.voterStage).min() ?? 0
    if stage + 1 == electorates.count { electorates.append(drawElectorate()) }
    let waiting = (0..<count).filter { hosts[$0].voterStage == stage && !hosts[$0].isPaused }
    guard !waiting.isEmpty else { return }
    let drawn = Int(random.below(UInt64(waiting.count)))
    let host = waiting[drawn]
    hosts[host].voterStage = stage + 1
    let electorate = electorates[stage + 1]
    let numbers = (1...count).filter { electorate >> UInt64($0 - 1) & 1 == 1 }
    note("n\(host + 1) reloads: voters \(numbers)")
  }

  /// The last host may leave the cluster: a majority must be there without it.
  private mutating func drawElectorate() -> UInt64 {
    let last: UInt64 = 1 << UInt64(count - 1)
    let drawn = (1 + random.below(1 << UInt64(count) - 1))
    return drawn.nonzeroBitCount < 3 && count > 2 ? max(drawn & ~last, 1) : drawn
  }

  /// All voters have one settled document, which names their folders as they are.
  var allFoldersCount: Bool {
    let document = voters[0].disk.accepted
    return document?.document.isSettled == true
      && voters.allSatisfy { $0.disk.accepted == document }
      && document?.document.new.allSatisfy { $0 == voter(of: host(of: $0)) } == true
  }

  /// A disk is lost, and the host starts with an empty one. The others are a majority.
  private mutating func wipeFolder(_ host: Int) {
    guard hosts.allSatisfy({ $0.memberStage % 2 == 0 }), allFoldersCount,
      voters[host].disk.accepted.map({ $0.document.new.count > 2 }) == true
    else { return }
    // A round that is under way may have heard of this folder, and make it one of two voters.
    guard voters.allSatisfy({ $0.round == nil }) else { return }
    note("n\(host + 1) loses its disk")
    crashHost(host)
    voters[host] = SimulatedVoter(folder: voters[host].folder + Self.folders, disk: DocumentAcceptor())
  }
}

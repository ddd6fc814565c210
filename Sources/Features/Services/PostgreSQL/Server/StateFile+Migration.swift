// Releases up to commit 02926c84 kept each fact in a marker file of its own. The state file takes them over.

internal import Glibc
internal import Kernel

extension StateFile {
  /// Once the state file exists, the markers are leftovers. Only `DataCopy.tornMark` stays, while the data is torn.
  package func migrateMarkers(from configuration: String) throws(HookEnd) {
    if let error { throw .notHere(error) }
    var state: StoredState = StoredState()
    var found: [String] = []
    func take(_ path: String, _ change: ([String]) -> Void) {
      guard Files.exists(path) else { return }
      found.append(path)
      change(Files.lines(of: path))
    }
    take("\(configuration)/afloat.rewinding") { _ in state.phase = .torn }
    take("\(configuration)/afloat.deposed") { _ in state.keepsWALForRewind = true }
    take("\(configuration)/afloat.unreplicated") { _ in state.hadLoneCommits = true }
    take("\(configuration)/afloat.synchronous") { _ in state.ownsSynchronousList = true }
    take("\(configuration)/afloat.ahead") { (state.aheadOf, state.aheadTerm) = ($0.first, $0.dropFirst().first) }
    take("\(configuration)/afloat.temporary") { lines in
      for (name, value) in lines.compactMap({ ServerSettings.setting(in: Array($0.utf8)[...]) }) {
        state.temporarySettings[name] = value
      }
    }
    take("\(configuration)/afloat.wal") { state.walDisk = $0.first }
    take("\(configuration)/afloat.members") { state.knownAddresses = $0 }
    take("\(configuration)/afloat.rotated") { state.passwordKey = $0.first }
    take("\(configuration)/afloat.slots") { state.leadersSlots = $0 }
    // The search of the WAL replaces these two.
    take("\(configuration)/afloat.primary") { _ in }
    take("\(configuration)/afloat.restarted") { _ in }
    take("\(directory)/own-slots") { state.ownSlots = $0 }
    take("\(directory)/physical-slots") { state.physicalSlots = $0 }
    take("\(directory)/former-slot") { state.formerSlot = $0.first }
    take("\(directory)/lost-slots") {
      (state.lostSlots, state.lostAt) = ($0, Int64(Files.status(of: "\(directory)/lost-slots")?.st_mtim.tv_sec ?? 0))
    }
    take("\(directory)/leader") {
      (state.unarchivedSegment, state.expectedSlots) = ($0.first.flatMap { Segment($0)?.name }, Array($0.dropFirst()))
    }
    if !found.isEmpty, !Files.exists(path) {
      // Torn data must stay torn, also if the disk is full.
      value = state
      try save(state)
    }
    for marker in found where value.phase == .intact || !marker.hasSuffix(".rewinding") { unlink(marker) }
  }
}

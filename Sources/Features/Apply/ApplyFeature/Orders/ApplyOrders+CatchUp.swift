// The files of a member that has missed a version are outdated. Applying them would revert that version on all members.

internal import AgentKit
internal import Apply
internal import Primitives

extension ApplyOrders {
  func refusal(whileBehind record: ApplyRecord) -> Refusal {
    let advice =
      record.failure == nil ? "wait until it has caught up" : "run afloat apply with unedited files to catch up"
    return Refusal(
      .conflict,
      "\(plan.node) has missed version \(record.committed?.serial ?? 0), and its files would revert that version",
      advice: "\(advice), or use another member; or override with --force", override: "--force")
  }

  /// The missed version, to be applied again. Throws if the operator has changed anything.
  func catchingUp(_ draft: Draft, _ record: ApplyRecord) throws -> Draft {
    guard record.failure != nil, let newest = record.committed.flatMap({ place.store.bundle($0.content) }) else {
      throw refusal(whileBehind: record)
    }
    let (installed, text) = (place.store.installed, draft.main.bytes)
    let isEarlier = text == installed?.main.bytes || newest.replaces.contains(StableHash.hash(text))
    guard text == newest.main.bytes || isEarlier && draft.path == place.directory.file,
      installed.map({ LocalFiles(place).findings(for: $0) })?.changes.isEmpty != false
    else { throw refusal(whileBehind: record) }
    var draft = draft
    (draft.main, draft.files, draft.isRollback) = (newest.main, newest.files, true)
    draft.removed = (installed?.files ?? [:]).keys.filter(newest.removes).sorted()
    draft.warnings = ["\(plan.node) has missed the latest version, so that version is applied instead of its own files"]
    return draft
  }
}

// One member's steps in `reload --all`. They work on bytes in memory, so an edit between check and commit changes nothing.

internal import APIModel
internal import AgentKit
internal import Control
internal import Primitives
internal import Settings

extension Reloader {
  struct Applied: Sendable {
    /// A refusal here means that the file is in force, but that a child does not go by it.
    var answer: Result<APIReloadAnswer, Refusal>
    var before: FileContents?
  }

  /// A file with errors counts as one with the present members, so that all of them report their errors.
  func membersNowAndNext() -> (Set<NodeName>, Set<NodeName>) {
    let now = board.configuration.cluster?.members ?? []
    let next = (try? ConfigurationFiles.load(options.configurationFile))?.configuration.cluster?.members ?? now
    return (Set(now.map(\.name)), Set(next.map(\.name)))
  }

  func check(_ file: FileContents, isForced: Bool) async throws -> APIReloadAnswer {
    try await begin()
    defer { isBusy = false }
    return try await take(file, check: true, guardsPools: !isForced, by: nil)
  }

  /// Throws only if nothing has changed.
  func apply(_ file: FileContents, by: String) async throws -> Applied {
    try await begin()
    defer { isBusy = false }
    let before = fileInForce
    do {
      return Applied(answer: .success(try await take(file, check: false, by: by)), before: before)
    } catch let late as LateReload {
      return Applied(answer: .failure(late.complaint), before: before)
    } catch let refusal as Refusal {
      noteRefusal(refusal)
      throw refusal
    }
  }

  /// The file on the disk stays as it is, so `status` warns of it.
  func revert(to file: FileContents?, for leader: NodeName) async throws {
    guard let file else {
      throw Refusal(.conflict, "the former configuration is not known (see afloat config rollback)")
    }
    _ = try await apply(file, by: "\(leader), which rolls back a reload")
    noteRefusal(Refusal(.conflict, "another member could not apply its file"))
  }
}

// Writes an accepted configuration back to the file, for a running agent and for `afloat config rollback` without one.

internal import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import Settings

struct Rollback {
  let text: FileContents
  private let number: Int
  private let path: String
  /// Nil if the file is gone.
  private let before: FileContents?
  /// An edit that was never accepted is nowhere else, so it goes there.
  private let copy: String?

  /// - Parameter fixesFile: the file is not in force, so the default is the last accepted one if the file differs from that.
  init(to number: Int?, of file: String, _ history: ConfigurationHistory, fixesFile: Bool) throws {
    let entries = try history.entries()
    let before = Files.exists(file) ? try ConfigurationFiles.read(file) : nil
    let isEdited = try entries.last.map { try history.bytes(of: $0) != before?.bytes } ?? false
    let usual = isEdited && (fixesFile || entries.count == 1) ? entries.last : entries.dropLast().last
    guard let number = number ?? usual?.number else {
      throw Refusal(.conflict, "there is no earlier configuration to roll back to")
    }
    self.number = number
    self.before = before
    text = try history.contents(of: history.entry(number), mode: before?.mode)
    path = before == nil ? file : try Files.resolved(file)
    let isKept = try before == nil || entries.contains { try history.bytes(of: $0) == before?.bytes }
    copy = isKept ? nil : "\(path).before-rollback-\(Clock.unixNanoseconds / 1_000_000_000)"
  }

  /// Returns the warnings.
  func write() throws -> [String] {
    do throws(SystemError) {
      if let copy, let before { try Files.replace(copy, with: before.bytes, mode: before.mode & 0o777) }
      try Files.replaceKeepingOwner(path, with: text.bytes, mode: text.mode & 0o777)
    } catch { throw Refusal(.unavailable, Sandbox.explained("\(error)")) }
    return copy.map { ["\(path) had changes that were never applied; they are saved in \($0)"] } ?? []
  }

  func undo() throws {
    guard let before else { return try Files.remove(path) }
    try Files.replaceKeepingOwner(path, with: before.bytes, mode: before.mode & 0o777)
  }

  /// Without an agent. The next start reads the file.
  func writeOffline() throws -> APIReloadAnswer {
    let loaded: LoadedConfiguration
    do throws(SettingsError) { loaded = try ConfigurationFiles.load(path, text: text, mayLackPages: true) } catch {
      throw Refusal(.conflict, "configuration \(number) is no longer valid: \(error.lines.joined(separator: "; "))")
    }
    return APIReloadAnswer(
      applied: true, changes: ["\(path) now contains configuration \(number)"],
      warnings: try write() + ["the agent is not running (run systemctl start afloat)"],
      configuration: APISources.hexadecimal(loaded.configuration.digest))
  }
}

// Writes an accepted configuration back to the file, for a running agent and for `afloat config rollback` without one.

internal import APIModel
internal import AgentKit
internal import Control
internal import Kernel
internal import Primitives
internal import Settings

struct Rollback {
  let text: FileContents
  private let number: Int
  private let path: String
  /// Nil if the file is gone.
  private let before: FileContents?
  /// An edit that was never accepted is nowhere else, so it goes there.
  private let copy: String?
  private let keepsTokens: Bool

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
    let earlier = try history.contents(of: history.entry(number), mode: before?.mode)
    let present = try entries.last.map { try history.bytes(of: $0) } ?? earlier.bytes
    let edited = try Self.replacingTokens(in: earlier.bytes, byThoseOf: present, file: file)
    keepsTokens = edited != nil
    text = FileContents(bytes: edited ?? earlier.bytes, mode: earlier.mode)
    path = before == nil ? file : try Files.resolved(file)
    let isKept = try before == nil || entries.contains { try history.bytes(of: $0) == before?.bytes }
    copy = isKept ? nil : "\(path).before-rollback-\(Clock.unixNanoseconds / 1_000_000_000)"
  }

  /// An earlier token may have been retired because it leaked. Nil if `text` would bring none back.
  private static func replacingTokens(in text: [UInt8], byThoseOf present: [UInt8], file: String) throws -> [UInt8]? {
    func api(_ bytes: [UInt8]) -> Configuration.API? { (try? Configuration.parse(bytes, file: file))?.api }
    guard let old = api(text), let wanted = api(present), !wanted.listen.isEmpty else { return nil }
    let all = [("token", \Configuration.API.token), ("read_token", \Configuration.API.readToken)]
    let retired = all.filter { _, files in
      !Set(old[keyPath: files].map(\.path)).isSubset(of: wanted[keyPath: files].map(\.path))
    }
    guard !retired.isEmpty else { return nil }
    var editor = ConfigurationEditor(text)
    for (key, files) in retired {
      editor.remove(key, from: ["api"])
      let items = wanted[keyPath: files].map { "\"file:\($0.path)\"" }
      if !items.isEmpty { editor.append(key, "[\(items.joined(separator: ", "))]", to: ["api"]) }
    }
    let result = api(editor.bytes)
    for (_, files) in retired where result?[keyPath: files].map(\.path) != wanted[keyPath: files].map(\.path) {
      throw Refusal(
        .conflict, "the earlier configuration is incompatible with the current API tokens",
        advice: "compare with `afloat config diff`, and edit the file yourself")
    }
    return editor.bytes
  }

  /// Returns the warnings.
  func write() throws -> [String] {
    do throws(SystemError) {
      if let copy, let before { try Files.replace(copy, with: before.bytes, mode: before.mode & 0o770) }
      try Files.replaceKeepingOwner(path, with: text.bytes, mode: text.mode & 0o777)
    } catch { throw Refusal(.unavailable, Sandbox.explained("\(error)")) }
    var warnings = copy.map { ["\(path) had changes that were never applied; they are saved in \($0)"] } ?? []
    if keepsTokens { warnings.append("the rollback keeps the current API tokens (edit the file to change them)") }
    return warnings
  }

  func undo() throws {
    guard let before else { return try Files.remove(path) }
    try Files.replaceKeepingOwner(path, with: before.bytes, mode: before.mode & 0o777)
  }

  /// Without an agent. The next start reads the file.
  func writeOffline(storedName: NodeName?) throws -> APIReloadAnswer {
    let loaded: LoadedConfiguration
    do throws(SettingsError) {
      loaded = try ConfigurationFiles.load(path, text: text, mayLackPages: true) {
        try? $0.nodeName(option: storedName?.text, hostname: Host.name)
      }
    } catch {
      throw Refusal(.conflict, "configuration \(number) is no longer valid: \(error.lines.joined(separator: "; "))")
    }
    return APIReloadAnswer(
      applied: true, changes: ["\(path) now contains configuration \(number)"],
      warnings: try write() + ["the agent is not running (run systemctl start afloat)"],
      configuration: APISources.hexadecimal(loaded.configuration.digest))
  }
}

// The way in which a keepalived was started, so that it can be kept from starting, and started again. All of this may block.

internal import Glibc
internal import Kernel
internal import Primitives

struct AdoptionFault: Error, CustomStringConvertible {
  let description: String
}

struct KeepalivedLaunch: Codable, Equatable, Sendable {
  private static var hasSystemd: Bool { Files.exists("/run/systemd/system") }

  /// Only a unit whose main process was a `KeepalivedProcess`.
  private(set) var unit: String?
  private var wasEnabled = false
  private let command: [String]
  private let folder: String

  init(of process: KeepalivedProcess) throws {
    command = [process.executable] + process.arguments
    folder = process.folder
    guard Self.hasSystemd, let name = process.enclosingUnit else { return }
    let facts = try Self.systemctl("show", "--property=MainPID,UnitFileState", name).split(separator: "\n")
    guard facts.contains("MainPID=\(process.pid)") else { return }
    unit = name
    wasEnabled = facts.contains("UnitFileState=enabled")
  }

  func isSame(as other: Self) -> Bool { unit == nil ? command == other.command : unit == other.unit }

  /// Keeps the unit from starting; a running one goes on.
  func bar() throws {
    guard let unit else { return }
    // A unit whose file lies in /etc cannot be masked.
    do { try Self.systemctl("mask", unit) } catch { try Self.systemctl("disable", unit) }
  }

  /// Without this a unit with `Restart=` would come back.
  func stop() throws {
    if let unit { try Self.systemctl("stop", "--no-block", unit) }
  }

  func allow() throws {
    guard let unit else { return }
    try Self.systemctl("unmask", unit)
    if wasEnabled { try Self.systemctl("enable", unit) }
  }

  func start() throws {
    if let unit {
      try Self.systemctl("start", "--no-block", unit)
    } else if Self.hasSystemd, getenv("INVOCATION_ID") != nil, KeepalivedProcess.shares("net", with: 1) {
      // A child would end with the agent's service.
      try Self.run(
        ["systemd-run", "--collect", "--property=RemainAfterExit=yes", "--working-directory=\(folder)"] + command)
    } else {
      try Self.run(["sh", "-c", "cd \"$0\"; exec setsid --fork \"$@\" >/dev/null 2>&1", folder] + command)
    }
  }

  /// The agent's sandbox does not let systemctl change the links of System V in /etc; systemd makes the other changes itself.
  @discardableResult
  private static func systemctl(_ words: String...) throws -> String {
    try run(["SYSTEMCTL_SKIP_SYSV=1", "systemctl"] + words)
  }

  @discardableResult
  private static func run(_ words: [String]) throws -> String {
    let result = try Program.run("/usr/bin/env", arguments: words, limit: 4_096, timeout: .seconds(10))
    let text = String(decoding: result.output, as: UTF8.self)
    guard result.ending == .exited(0) else {
      let cause = text.split(separator: "\n").first.map(String.init) ?? result.ending?.words ?? "timed out"
      throw AdoptionFault(description: "\(words.joined(separator: " ")): \(cause)")
    }
    return text
  }
}

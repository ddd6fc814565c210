// A keepalived in the agent's own network namespace. No other process can become such a value, so no other gets a signal.

internal import FoundationEssentials
internal import Glibc
internal import Kernel
internal import Primitives

final class KeepalivedProcess: Sendable {
  /// With these options keepalived prints something and ends.
  private static let briefOptions = [
    "-t", "--config-test", "-T", "--genhash", "-v", "--version", "-h", "--help", "--signum",
  ]

  let pid: Int32
  let parent: Int32
  let executable: String
  let arguments: [String]
  private let descriptor: FileDescriptor

  static func all() throws -> [KeepalivedProcess] {
    try Files.names(in: "/proc").compactMap { Int32($0) }.filter { executable(of: $0) != nil }.compactMap {
      KeepalivedProcess($0)
    }
  }

  private init?(_ pid: Int32) {
    // The descriptor comes first: the number may pass to another process at any time.
    guard let descriptor = try? ProcessDescriptor.open(pid) else { return nil }
    let status = Self.parts(pid, "status", separator: 10).map { $0.split(separator: "\t") }
    let arguments = Array(Self.parts(pid, "cmdline", separator: 0).dropFirst())
    // An undoing runs the program again as the agent's user, so programs of other users do not count.
    guard let executable = Self.executable(of: pid), Self.shares("net", with: pid),
      status.first(where: { $0.first == "Uid:" })?.dropFirst().allSatisfy({ UInt32($0) == geteuid() }) == true,
      let parent = status.first(where: { $0.first == "PPid:" })?.last.flatMap({ Int32($0) }),
      !arguments.contains(where: { word in Self.briefOptions.contains { word.hasPrefix($0) } })
    else { return nil }
    self.pid = pid
    self.parent = parent
    self.executable = executable
    self.arguments = arguments
    self.descriptor = descriptor
  }

  func askToEnd() { ProcessDescriptor.signal(descriptor, SIGTERM) }
  func kill() { ProcessDescriptor.signal(descriptor, SIGKILL) }

  var folder: String { Self.link("/proc/\(pid)/cwd") ?? "/" }

  /// Its paths are not the agent's.
  var isInContainer: Bool {
    !Self.shares("pid", with: pid) || FileIdentity(path: "/proc/\(pid)/root") != FileIdentity(path: "/")
  }

  /// The service whose control group it is in. That may be the service of whatever has started it.
  var enclosingUnit: String? {
    Self.parts(pid, "cgroup", separator: 10).compactMap { $0.split(separator: "/").last }.last {
      $0.hasSuffix(".service")
    }.map(String.init)
  }

  /// The first MiB of its file; empty if that cannot be read.
  var configuration: String {
    let path = KeepalivedDuties.file(in: arguments)
    let file = try? Files.readWithMode("/proc/\(pid)/\(path.hasPrefix("/") ? "root" : "cwd")/\(path)", limit: 1 << 20)
    return String(decoding: file?.bytes ?? [], as: UTF8.self)
  }

  static func shares(_ namespace: String, with pid: Int32) -> Bool {
    link("/proc/\(pid)/ns/\(namespace)").map { $0 == link("/proc/self/ns/\(namespace)") } ?? false
  }

  private static func executable(of pid: Int32) -> String? {
    guard var path = link("/proc/\(pid)/exe") else { return nil }
    let replaced = " (deleted)"
    if path.hasSuffix(replaced) { path.removeLast(replaced.count) }
    return path.hasSuffix("/keepalived") ? path : nil
  }

  private static func link(_ path: String) -> String? {
    try? FileManager.default.destinationOfSymbolicLink(atPath: path)
  }

  private static func parts(_ pid: Int32, _ name: String, separator: UInt8) -> [String] {
    ((try? Files.read("/proc/\(pid)/\(name)", limit: 65_536)) ?? []).split(separator: separator).map {
      String(decoding: $0, as: UTF8.self)
    }
  }
}

extension [KeepalivedProcess] {
  /// Each of these ends its own children.
  var parents: Self { filter { process in !contains { $0.pid == process.parent } } }
}

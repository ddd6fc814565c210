// The descendants of a process, to end all of them at once.

internal import Glibc

extension Processes {
  /// Scans of /proc. Each finds the next generation, which is stopped at once and has no more children.
  private static let maximumGenerations = 32

  /// Stops a child of ours and its descendants; the numbers of the descendants. A stopped process neither starts others nor ends, so
  /// its children stay its children, and its number stays its own.
  static func stopTree(of root: Int32) -> Set<Int32> {
    kill(root, SIGSTOP)
    var found: Set<Int32> = [root]
    for _ in 0..<maximumGenerations {
      let new = children(of: found).subtracting(found)
      if new.isEmpty { break }
      for pid in new { kill(pid, SIGSTOP) }
      found.formUnion(new)
    }
    return found.subtracting([root])
  }

  private static func children(of parents: Set<Int32>) -> Set<Int32> {
    guard let directory = opendir("/proc") else { return [] }
    defer { closedir(directory) }
    var children: Set<Int32> = []
    while let entry = readdir(directory) {
      let text = withUnsafeBytes(of: &entry.pointee.d_name) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
      if let pid = Int32(text), let parent = parent(of: pid), parents.contains(parent) { children.insert(pid) }
    }
    return children
  }

  /// From `PID (NAME) STATE PARENT …`; a name may hold anything.
  private static func parent(of pid: Int32) -> Int32? {
    guard let bytes = try? Files.read("/proc/\(pid)/stat", limit: 4096), let closing = bytes.lastIndex(of: 41) else {
      return nil
    }
    let words = String(decoding: bytes[(closing + 1)...], as: UTF8.self).split(separator: " ")
    return words.count > 1 ? Int32(words[1]) : nil
  }
}

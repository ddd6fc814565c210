// Lets go of code that only the start or a past command has touched. A server's agent runs little of its program, and the kernel
// reclaims unmapped pages first. Pages that are needed again come back from the page cache.

internal import AgentKit
internal import Glibc
internal import Kernel
internal import ServiceLifecycle

/// Only for an agent that starts without elector and balancer, where a page fault delays no client.
struct CodePageRelease: AgentPart {
  private static let firstPause = Duration.seconds(1)
  private static let pause = Duration.seconds(10)

  func run(_ agent: any RunningAgent) async {
    try? await cancelWhenGracefulShutdown {
      try await Task.sleep(for: Self.firstPause)
      while true {
        Self.release()
        try await Task.sleep(for: Self.pause)
      }
    }
  }

  private static func release() {
    for line in ((try? Files.read("/proc/self/maps", limit: 1 << 20)) ?? []).split(separator: UInt8(ascii: "\n")) {
      // Nothing writes to executable mappings of files, so they hold no data that could be lost.
      let words = line.split(separator: UInt8(ascii: " "), maxSplits: 2)
      guard words.count == 3, words[1].elementsEqual("r-xp".utf8), words[2].contains(UInt8(ascii: "/")) else {
        continue
      }
      let ends = words[0].split(separator: UInt8(ascii: "-")).compactMap {
        Int(String(decoding: $0, as: UTF8.self), radix: 16)
      }
      if ends.count == 2 { madvise(UnsafeMutableRawPointer(bitPattern: ends[0]), ends[1] - ends[0], MADV_DONTNEED) }
    }
  }
}

// A worker gives the memory of a past burst back to the system.

internal import HTTP2

extension Worker {
  /// An estimate of what OpenSSL and libnghttp2 allocate for a connection or a stream.
  private static let libraryByteCount = 16 * 1024

  @inline(never)
  mutating func watchMemory() {
    let connections = (clients.usedCount + upstreams.usedCount) * Self.libraryByteCount
    let used = buffers.lentByteCount + hub.heldByteCount + connections
    guard memoryWatch.sample(used: used, cached: buffers.keptByteCount, tick: tick) else { return }
    buffers.freeKept()
    // Releasing the pages takes milliseconds, so the main thread does it.
    reports.post(.freedMemory, from: index)
  }
}

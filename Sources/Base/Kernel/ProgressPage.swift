// The page in which the balancer's workers show the elector that they run. The agent makes it, and both children map it.

internal import Synchronization

/// The balancer may write anything here, so readers only compare the values.
package final class ProgressPage: Sendable {
  /// One worker's counter. Only that worker writes it, so it needs no locked instruction.
  package struct Counter: @unchecked Sendable {
    // Unchecked: an atomic in memory that is never freed.
    fileprivate let word: UnsafeMutablePointer<Atomic<UInt64>>

    @inline(__always)  // once per event
    package func advance() { word.pointee.store(word.pointee.load(ordering: .relaxed) &+ 1, ordering: .relaxed) }
    package func end() { word.pointee.store(0, ordering: .relaxed) }
  }

  /// Further workers are not watched.
  package static let workerLimit = 256
  /// Each worker has a cache line of its own.
  private static let wordsPerWorker = 8
  private static let byteCount = workerLimit * wordsPerWorker * 8

  private let memory: SharedMemory

  package init() throws(SystemError) {
    memory = try SharedMemory(name: "afloat-progress", byteCount: Self.byteCount)
  }

  package init(mapping file: consuming FileDescriptor) throws(SystemError) {
    memory = try SharedMemory(mapping: file, byteCount: Self.byteCount)
  }

  package var rawDescriptor: Int32 { memory.descriptor.raw }

  /// 0 for a worker that has not started or has ended.
  package func count(of worker: Int) -> UInt64 { memory.load(worker * Self.wordsPerWorker) }

  /// Call this only while no balancer runs.
  package func reset() {
    for word in 0..<memory.wordCount { memory.store(0, in: word) }
  }

  /// The page stays mapped until the process ends. Beyond `workerLimit`, the counter is in private memory.
  package func counter(of worker: Int) -> Counter {
    guard worker < Self.workerLimit else {
      let line = UnsafeMutableRawPointer.allocate(
        byteCount: Self.wordsPerWorker * 8, alignment: Self.wordsPerWorker * 8)
      let word = line.bindMemory(to: Atomic<UInt64>.self, capacity: 1)
      word.initialize(to: Atomic(0))
      return Counter(word: word)
    }
    _ = Unmanaged.passRetained(self)
    return Counter(word: memory.words + worker * Self.wordsPerWorker)
  }
}

// Memory is released once after a burst, and never under a steady load.

import Balancer
import Testing

struct MemoryWatchTests {
  /// The seconds at which memory is released, for one sample of used MiB per second.
  private func releases(_ phases: (seconds: Int, used: Int)..., cached: Int = 0) -> [Int] {
    var watch = MemoryWatch()
    let samples = phases.flatMap { Array(repeating: $0.used << 20, count: $0.seconds) }
    return samples.indices.filter { watch.sample(used: samples[$0], cached: cached, tick: UInt64($0) * 63) }
  }

  @Test func `a burst is followed by one release, after five calm seconds`() {
    #expect(releases((3, 200), (60, 1)) == [8])
  }

  @Test func `a burst that ebbs in steps is followed by a release for each`() {
    #expect(releases((3, 200), (10, 150), (10, 0)) == [8, 18])
  }

  @Test func `a steady load, a small peak and bursts in quick succession release nothing`() {
    #expect(releases((3, 200), (60, 190)).isEmpty && releases((3, 1), (60, 0)).isEmpty)
    #expect(releases((1, 200), (4, 0), (1, 200), (4, 0)).isEmpty)
  }

  @Test func `cached blocks show a burst that no sample has seen`() {
    #expect(releases((6, 0), cached: 8 << 20) == [5])
  }
}

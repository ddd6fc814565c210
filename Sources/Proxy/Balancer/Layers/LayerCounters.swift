// One worker's statistics of the optional features, for one listener.

internal import Compression
internal import Control

struct LayerCounters: ~Copyable {
  let unknownClients = Counter()
  /// Of those, since the last request that named its client.
  let unknownInARow = Counter()
  let admitted = Counter()
  let denied = Counter()
  let authFailed = Counter()
  /// By the raw value of the coding.
  let compressed = [3 of Counter] { _ in Counter() }
  let skippedForCPU = Counter()
  let skippedForMemory = Counter()
  let plainBytes = Counter()
  let compressedBytes = Counter()

  func noteClient(isKnown: Bool) {
    if isKnown { return unknownInARow.clear() }
    unknownClients.increase()
    unknownInARow.increase()
  }

  /// Adds the counts of the features that the listener has.
  func add(to figures: inout ListenerFigures, of listener: ListenerConfiguration) {
    if listener.forwardedClient != nil {
      figures.unknownClients = (figures.unknownClients ?? 0) + unknownClients.current
    }
    if listener.routes.contains(where: { $0.auth != nil }) {
      let own = ["admitted": admitted.current, "denied": denied.current, "failed": authFailed.current]
      figures.auth = own.merging(figures.auth ?? [:], uniquingKeysWith: +)
    }
    guard listener.compresses else { return }
    var sums = figures.compression ?? CompressionFigures()
    for coding in Coding.allCases {
      sums.responses["\(coding)", default: 0] += compressed[Int(coding.rawValue)].current
    }
    sums.skipped.merge(["cpu": skippedForCPU.current, "memory": skippedForMemory.current], uniquingKeysWith: +)
    sums.bytes.merge(["in": plainBytes.current, "out": compressedBytes.current], uniquingKeysWith: +)
    figures.compression = sums
  }
}

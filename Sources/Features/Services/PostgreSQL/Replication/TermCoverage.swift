// The parts of a server's WAL that no term of the service covers. Clients that wrote there were not protected by Afloat.
//
// A term begins with its mark, and ends when the server stops. A promotion by hand has no mark, and neither has a start by hand.

internal import Services

struct TermCoverage {
  var history: History
  /// The WAL before this position is not examined.
  var start: UInt64
  /// See `ServiceRecord.firstTerm`.
  var firstTerm: Term?
  /// The checkpoints of shutdowns and of crash recoveries. Later WAL is from another start as a primary.
  var stops: [UInt64] = []
  /// Messages of a leader's checks: at least the first one, and the first after each stop.
  var heartbeats: [UInt64] = []
  /// Before this position, the primary may have acknowledged writes without its replicas.
  var loneCommitsEnd: UInt64 = 0

  /// In ascending order of their ends.
  var gaps: [Range<UInt64>] {
    guard start < history.applied else { return [] }
    let unmarked = history.stretches.indices.filter { !isRecorded(history.stretches[$0]) }.map {
      history.stretches[$0].start..<max(history.stretches[$0].start, history.end(of: $0))
    }
    let bounds = stops + signsOfTerms
    let restarted = stops.map { stop in stop..<(bounds.filter { $0 > stop }.min() ?? .max) }
    return [unmarked, restarted, [0..<loneCommitsEnd]].joined().map { $0.clamped(to: start..<history.applied) }
      .filter { !$0.isEmpty }.sorted { $0.upperBound < $1.upperBound }
  }

  /// The positions at which a term is known to have been in force.
  var signsOfTerms: [UInt64] { heartbeats + history.stretches.filter(isRecorded).map(\.start) }

  private func isRecorded(_ stretch: Stretch) -> Bool { stretch.term.map { $0 >= firstTerm ?? $0 } ?? false }
}

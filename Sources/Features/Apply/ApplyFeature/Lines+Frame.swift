// Lines for an operator that cross the channel between agents, where a message has to fit into one frame.

extension [String] {
  private static let maximumLineCount = 50
  private static let maximumLineByteCount = 400

  /// Further lines are dropped, and longer ones cut.
  var fittingFrame: [String] {
    let rest = count - Self.maximumLineCount
    return prefix(Self.maximumLineCount).map {
      String(decoding: $0.utf8.prefix(Self.maximumLineByteCount), as: UTF8.self)
    }
      + (rest > 0 ? ["and \(rest) more"] : [])
  }
}

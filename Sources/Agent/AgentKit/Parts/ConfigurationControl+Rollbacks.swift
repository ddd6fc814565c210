// A second rollback undoes the first one, which is seldom what the operator means.

internal import Settings

extension ConfigurationControl {
  /// Warns if this node has once returned from `text` to an earlier configuration.
  package func warnings(ofRestoring text: [UInt8]) -> [String] {
    let texts: [[UInt8]] = acceptedNumbers().compactMap { try? acceptedFile(number: $0).bytes }
    guard let last: Int = texts.lastIndex(of: text), last + 1 < texts.count,
      texts.prefix(while: { $0 != text }).contains(texts[last + 1])
    else { return [] }
    return [
      "this restores a change that was itself rolled back (to go further back, choose a NUMBER from `afloat config list`)"
    ]
  }
}

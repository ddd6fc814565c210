// The content codings that the balancer produces.

/// The raw values are those of CCodecs.
package enum Coding: UInt8, CaseIterable, Sendable {
  case zstd, br, gzip

  package var line: StaticString {
    switch self {
    case .zstd: "Content-Encoding: zstd\r\n"
    case .br: "Content-Encoding: br\r\n"
    case .gzip: "Content-Encoding: gzip\r\n"
    }
  }

  /// Of a precompressed file.
  package var suffix: StaticString {
    switch self {
    case .zstd: ".zst"
    case .br: ".br"
    case .gzip: ".gz"
    }
  }

  /// The most memory that one encoder takes.
  var byteCount: Int {
    switch self {
    case .zstd: 640 << 10
    case .br: 1280 << 10
    case .gzip: 192 << 10
    }
  }
}

// `compress` of a listener or a route.

package struct CompressionConfiguration: Codable, Equatable, Sendable {
  package enum Coding: String, Codable, CaseIterable, Sendable { case zstd, br, gzip }

  /// In the order of preference. Empty turns compression off.
  package var with = Coding.allCases
  /// In lower case. A `*` at either end stands for any text.
  package var types = [
    "text/*", "*+json", "*+xml", "application/json", "application/javascript", "application/x-javascript",
    "application/xml", "application/wasm", "font/ttf", "font/otf", "image/x-icon", "image/vnd.microsoft.icon",
  ]
  /// In bytes.
  package var atLeast: Int64 = 1024
  /// The percentage of a worker's time beyond which new responses pass uncompressed.
  package var cpu = 50

  package init() {}
}

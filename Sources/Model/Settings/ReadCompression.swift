// `compress:` of a listener or a route.

import Control

extension Reader {
  func compression(_ field: Field) -> CompressionConfiguration? {
    var result = CompressionConfiguration()
    if field.text != nil {
      if flag(field) == false { result.with = [] }
      return result
    }
    let keys = Keys(["with", "types", "at_least", "cpu"])
    guard let fields = self.fields(field, keys, shape: "yes, or {with: [zstd, br, gzip]}") else { return nil }
    if let with = fields["with"] {
      result.with = alternatives(with, item: "gzip") {
        choice($0, ["zstd": .zstd, "br": .br, "gzip": .gzip], meant: ["brotli": "br", "deflate": "gzip"])
      }
    }
    if let types = fields["types"] { result.types = alternatives(types, item: "text/*", mediaType) }
    result.atLeast = size(fields["at_least"], 0...(1 << 30), example: "1KiB") ?? result.atLeast
    result.cpu = percent(fields["cpu"]) ?? result.cpu
    return result
  }

  private func mediaType(_ field: Field) -> String? {
    let text = field.text == "*/*" ? "*" : field.text?.lowercased() ?? ""
    let rest = text.first == "*" ? text.dropFirst() : text.last == "*" ? text.dropLast() : text[...]
    guard HTTPWords.isVisible(text), text.count <= 128, !rest.contains(where: "*;,".contains),
      rest != text || text.contains("/")
    else {
      wrongType(field, "a media type without parameters", example: "application/json, text/* or \"*+json\"")
      return nil
    }
    return text
  }
}

// `error_pages:` of a listener or a pool, and its files: a body alone, or a whole HTTP answer as HAProxy's error files are.

import Control
import Primitives

extension Reader {
  func errorPages(_ field: Field) -> [ErrorPage] {
    let entries =
      named(field, "status", maximum: 32, shape: "{503: /etc/afloat/503.html, 5xx: /etc/afloat/error.html}") ?? []
    let pages = entries.compactMap { name, entry -> ErrorPage? in
      guard let statuses = errorStatuses(name, at: entry.keyPosition, in: field) else { return nil }
      guard let text = text(entry, "the path of a file", example: "/etc/afloat/503.html") else { return nil }
      let path = LoadedConfiguration.resolve(text, besides: file)
      errorPagePositions[path] = errorPagePositions[path] ?? entry.position
      return ErrorPage(statuses: statuses, path: path)
    }
    return pages.sorted { ($0.statuses.count, $0.statuses.lowerBound) < ($1.statuses.count, $1.statuses.lowerBound) }
  }

  func errorStatuses(_ name: String, at position: Position, in field: Field) -> ClosedRange<Int>? {
    let single = Int(name).flatMap { (400...599).contains($0) ? $0...$0 : nil }
    if let statuses = single ?? ["4xx": 400...499, "5xx": 500...599][name.lowercased()] { return statuses }
    add(position, "\(field.path): \"\(name.abbreviated)\" is not an HTTP error status", "write 400 to 599, 4xx or 5xx")
    return nil
  }
}

extension Configuration {
  /// Of all listeners and pools together. Each has a copy of its pages.
  private static let maximumErrorPageByteCount = 8 << 20

  mutating func loadErrorPages(mayLackFiles: Bool, read: ReadFile) -> [Problem] {
    var problems: [Problem] = []
    var byteCount = 0
    typealias Pages = WritableKeyPath<Configuration, [ErrorPage]>
    var owners: [Pages] = listeners.indices.map { \.listeners[$0].errorPages }
    owners += pools.indices.map { index -> Pages in \.pools[index].errorPages }
    for (path, position) in errorPagePositions.sorted(by: { $0.key < $1.key }) {
      do throws(FileFault) {
        let bytes = try read(path, ErrorPage.maximumByteCount).bytes
        for owner in owners {
          for (place, page) in self[keyPath: owner].enumerated() where page.path == path {
            byteCount += bytes.count
            guard byteCount <= Self.maximumErrorPageByteCount else {
              throw FileFault(
                cause: "the error pages of all listeners and pools total more than 8 MiB", isAbsent: false)
            }
            try self[keyPath: owner][place].take(bytes)
          }
        }
      } catch {
        for owner in owners { self[keyPath: owner].removeAll { $0.path == path } }
        let words = "cannot use the error page \(path): \(error.cause)"
        if error.isAbsent && mayLackFiles { warnings.append(words) } else { problems.append(Problem(position, words)) }
      }
    }
    return problems
  }
}

extension ErrorPage {
  private static let maximumHeadByteCount = 8 * 1024

  fileprivate mutating func take(_ bytes: [UInt8]) throws(FileFault) {
    guard bytes.count <= Self.maximumByteCount else {
      throw FileFault(cause: "it is larger than 256 KiB", isAbsent: false)
    }
    var rest = bytes.dropFirst(bytes.starts(with: [0xef, 0xbb, 0xbf]) ? 3 : 0)
    let lines = rest.starts(with: "HTTP/1.".utf8) ? try takeHead(&rest) : []
    let types = [".json": "application/json", ".txt": "text/plain", ".xml": "application/xml"]
    let type = types.first { path.lowercased().hasSuffix($0.key) }?.value ?? "text/html"
    // A page in another encoding names it by itself.
    let charset = String(validating: rest, as: UTF8.self) == nil ? "" : "; charset=utf-8"
    let usual = [("Content-Type", type + charset), ("Cache-Control", "no-store")]
    let missing = usual.filter { name, _ in !lines.contains { $0.0.lowercased() == name.lowercased() } }
    fields = (lines + missing).map { "\($0): \($1)\r\n" }.joined()
    body = Array(rest)
  }

  /// Returns the fields that the balancer does not write itself.
  private mutating func takeHead(_ rest: inout ArraySlice<UInt8>) throws(FileFault) -> [(String, String)] {
    var lines: [String] = []
    while true {
      var line = rest.prefix { $0 != 10 }
      rest = rest.dropFirst(line.count + 1)
      line = line.trimmingEnd { $0 <= 32 }
      if line.isEmpty { break }
      guard line.endIndex <= Self.maximumHeadByteCount else {
        throw FileFault(cause: "its header section is larger than 8 KiB", isAbsent: false)
      }
      lines.append(String(decoding: line, as: UTF8.self))
    }
    status = lines[0].split(separator: " ").dropFirst().first.flatMap { Int($0) }
    guard let status, (200...599).contains(status), ![204, 205, 304].contains(status) else {
      throw FileFault(
        cause: "its first line needs a status that allows a body, as in HTTP/1.1 503 Service Unavailable",
        isAbsent: false)
    }
    var kept: [(String, String)] = []
    for (number, line) in zip(2..., lines.dropFirst()) {
      let name = String(line.prefix { $0 != ":" })
      let value = String(line.dropFirst(name.count + 1).drop { $0 == " " || $0 == "\t" })
      guard HTTPWords.isToken(name), HTTPWords.isFieldValue(value) else {
        throw FileFault(
          cause: "its line \(number) is not a NAME: VALUE header (put an empty line between the headers and the body)",
          isAbsent: false)
      }
      if !HTTPWords.ofOneHop.union(["date", "x-request-id"]).contains(name.lowercased()) { kept.append((name, value)) }
    }
    return kept
  }
}

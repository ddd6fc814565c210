// `error_pages:` of a listener, and its files: a body alone, or a whole HTTP answer as HAProxy's error files are.

import Control

extension Reader {
  func errorPages(_ field: Field) -> [ErrorPage] {
    let entries =
      named(field, "status", maximum: 32, shape: "{503: /etc/afloat/503.html, 5xx: /etc/afloat/error.html}") ?? []
    let pages = entries.compactMap { name, entry -> ErrorPage? in
      let single = Int(name).flatMap { (400...599).contains($0) ? $0...$0 : nil }
      guard let statuses = single ?? ["4xx": 400...499, "5xx": 500...599][name.lowercased()] else {
        add(
          entry.keyPosition, "\(field.path): \"\(name)\" is not an HTTP error status", "write 400 to 599, 4xx or 5xx")
        return nil
      }
      guard let text = text(entry, "the path of a file", example: "/etc/afloat/503.html") else { return nil }
      let path = LoadedConfiguration.resolve(text, besides: file)
      errorPagePositions[path] = errorPagePositions[path] ?? entry.position
      return ErrorPage(statuses: statuses, path: path)
    }
    return pages.sorted { ($0.statuses.count, $0.statuses.lowerBound) < ($1.statuses.count, $1.statuses.lowerBound) }
  }
}

extension Configuration {
  /// Of all listeners together. Each listener has a copy of its pages.
  private static let maximumErrorPageByteCount = 8 << 20

  mutating func loadErrorPages(mayLackFiles: Bool, read: ReadFile) -> [Problem] {
    var problems: [Problem] = []
    var byteCount = 0
    for (path, position) in errorPagePositions.sorted(by: { $0.key < $1.key }) {
      do throws(FileFault) {
        let bytes = try read(path, ErrorPage.maximumByteCount).bytes
        for index in listeners.indices {
          for (place, page) in (listeners[index].errorPages ?? []).enumerated() where page.path == path {
            byteCount += bytes.count
            guard byteCount <= Self.maximumErrorPageByteCount else {
              throw FileFault(cause: "the error pages of all listeners total more than 8 MiB", isAbsent: false)
            }
            try listeners[index].errorPages?[place].take(bytes)
          }
        }
      } catch {
        for index in listeners.indices { listeners[index].errorPages?.removeAll { $0.path == path } }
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
      while let last = line.last, last <= 32 { line.removeLast() }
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

// The Swift files of the repository, each with its module and its imports.

import Foundation

/// One Swift file of the repository.
struct SourceFile: CustomStringConvertible, Sendable {
  let path: String
  let room: String
  let lines: [String]
  var description: String { path }

  /// Modules that it imports, with their line numbers.
  var imports: [(module: String, line: Int)] {
    lines.enumerated().compactMap { index, line in
      let words = line.split(separator: " ").map(String.init)
      guard let keyword = words.firstIndex(of: "import"), keyword + 1 < words.count, keyword <= 2 else { return nil }
      guard
        words[..<keyword].allSatisfy({
          ["package", "internal", "private", "fileprivate"].contains($0) || $0.hasPrefix("@")
        })
      else { return nil }
      let kinds = ["struct", "class", "enum", "protocol", "func", "var", "let", "typealias"]
      let name =
        kinds.contains(words[keyword + 1]) && keyword + 2 < words.count ? words[keyword + 2] : words[keyword + 1]
      return (String(name.prefix { $0 != "." }), index + 1)
    }
  }
}

enum Repository {
  static let root = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
    .deletingLastPathComponent().deletingLastPathComponent()

  static func files(under top: String) -> [SourceFile] {
    let folder = root.appendingPathComponent(top)
    let names = FileManager.default.enumerator(atPath: folder.path)?.compactMap { $0 as? String } ?? []
    return names.filter { $0.hasSuffix(".swift") }.sorted().map { name in
      let text = (try? String(contentsOf: folder.appendingPathComponent(name), encoding: .utf8)) ?? ""
      var lines = text.components(separatedBy: "\n")
      if lines.last == "" { lines.removeLast() }
      let module = name.split(separator: "/")[name.hasPrefix("Features/") ? 2 : 1]
      return SourceFile(path: "\(top)/\(name)", room: String(module), lines: lines)
    }
  }

  static let sources = files(under: "Sources")
  static let tests = files(under: "Tests")
}

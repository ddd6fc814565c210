// How far a tracked command relies on HAProxy. Once HAProxy has ended, such a requirement would fail on every node.

enum Reliance {
  case independent
  /// The command only asks whether HAProxy runs.
  case process
  case statistics
  /// The command names HAProxy, and may test other things too.
  case unclear

  /// `code` is the command line, followed by the lines of its scripts.
  init(code: [String], statistics: [Set<String>]) {
    let text = code.joined(separator: "\n")
    let words = Set(text.split { $0.isWhitespace || "\"'`:;,=?&|()<>".contains($0) }.flatMap(Self.portAndPath))
    let commands = text.lowercased().replacing(">&", with: ">").replacing("&>", with: ">")
      .split { "\n;&|`()".contains($0) }.map(Self.command).filter { !$0.isEmpty }
    let naming = commands.filter { $0.contains { $0.contains("haproxy") } }
    if statistics.contains(where: words.isSuperset) {
      self = .statistics
    } else if naming.allSatisfy(Self.testsFlagFile) {
      self = .independent
    } else {
      let onlyWatches = commands.allSatisfy {
        $0[0].fileName.isOne(
          of: naming.contains($0) ? "pidof pgrep pkill killall systemctl service ps grep" : "exit echo ps wc")
      }
      self = onlyWatches ? .process : .unclear
    }
  }

  private static func portAndPath(_ word: Substring) -> [String] {
    let rest = word.dropFirst(word.hasPrefix("//") ? 2 : 0)
    return [String(rest.prefix { $0 != "/" }), String(rest.drop { $0 != "/" })].filter { !$0.isEmpty }
  }

  /// The words from the program's name on.
  private static func command(_ text: Substring) -> [String] {
    let words = String(text).filter { !"\"'".contains($0) }.fields
    return Array(words.drop { $0.fileName.isOne(of: "sh bash -c env sudo exec if then else fi !") })
  }

  private static func testsFlagFile(_ words: [String]) -> Bool {
    words[0].fileName.isOne(of: "test [ [[") && words.contains { $0.isOne(of: "-e -f") }
      && !words.contains { $0.contains("pid") || $0.contains("sock") || $0.contains("/lock/") }
  }
}

// Suggestions for misspelt commands, and the shell's completion of names.

import Commands
import Testing

@Suite struct TypingHelpTests {
  private func words(_ line: String) -> [String] { line.split(separator: " ").map(String.init) }

  @Test(arguments: [
    ("stauts", "status"), ("drian n1 --json", "drain"), ("config rolback", "config rollback"), ("hlep", "help"),
    ("cache prge", "cache purge"), ("help stauts", "help status"), ("members remvoe n3", "members remove"),
  ])
  func `a misspelt command gets a suggestion`(typed: String, meant: String) {
    #expect(CommandSpelling.error(in: words(typed))?.hasSuffix("(did you mean \"afloat \(meant)\"?)") == true)
  }

  @Test(arguments: ["", "status", "drain drian", "cache https://example.org/", "--version", "help key rotate", "xyzzy"])
  func `commands, their arguments and far words get none`(typed: String) {
    #expect(CommandSpelling.error(in: words(typed)) == nil)
  }

  @Test(arguments: ["--socket /s", "--socket=/s", "--socket = /s", "--socket '/s'"])
  func `a completion finds the socket and the previous word`(option: String) {
    let before: [String] = words("afloat move web \(option) --check n")
    let line: CompletionLine = CompletionLine(words: before, index: before.count - 1, prefix: "n")
    #expect(line.socket == "/s" && line.previous == "web")
    let after: CompletionLine = CompletionLine(words: words("afloat move web n \(option)"), index: 3, prefix: "n")
    #expect(after.socket == "/s" && after.previous == "web")
  }

  @Test func `only plain names reach the shell`() {
    let code: [String] = [
      "$(id)", "`id`", "a;b", "a b", "a\nb", "a*", "~a", "-a", "a/$b", "a/", "{a,b}", "a\u{1b}", "",
    ]
    let all: CompletionLine = CompletionLine(words: [], index: 0, prefix: "")
    #expect(all.socket == nil && all.matches(among: code + ["web", "app/s1", "web"]) == ["app/s1", "web"])
    #expect(CompletionLine(words: [], index: 0, prefix: "'w").matches(among: ["app", "web"]) == ["web"])
  }
}

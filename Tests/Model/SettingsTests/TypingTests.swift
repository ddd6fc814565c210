// Files as editors save them and people type them: the same configuration, or the character that is in the way.

import Primitives
import Settings
import Testing

@Suite("Files as people save and type them") struct TypingTests {
  static let clean = cluster + web
  static let commented = "# zone a\n" + clean

  static func utf16(_ text: String, isLittleEndian: Bool, mark: Bool = true) -> [UInt8] {
    ((mark ? "\u{feff}" : "") + text).utf16.flatMap { unit in
      let (high, low) = (UInt8(unit >> 8), UInt8(unit & 0xff))
      return isLittleEndian ? [low, high] : [high, low]
    }
  }

  static let harmless: [(String, [UInt8])] = [
    ("byte-order mark", Array(("\u{feff}" + commented).utf8)),
    ("Windows line ends", Array(commented.replacing("\n", with: "\r\n").utf8)),
    ("UTF-16, low byte first", utf16(commented, isLittleEndian: true)),
    ("UTF-16, high byte first", utf16(commented, isLittleEndian: false)),
    ("UTF-16 without a mark", utf16(commented, isLittleEndian: true, mark: false)),
    ("marker of a document at the start", Array(commented.replacing("# zone a", with: "---").utf8)),
    ("markers at the end", Array((commented + "...\n---\n\n# the end\n").utf8)),
    ("spaces at the ends of lines", Array(commented.replacing("\n", with: "  \n").utf8)),
  ]

  @Test("what can mean only one thing means it", arguments: harmless.indices)
  func readsHarmless(_ index: Int) throws {
    let read = try Configuration.parse(Self.harmless[index].1, file: "afloat.yaml")
    let wanted = try parse(Self.commented)
    #expect(read.changes(to: wanted) == [] && read.warnings == wanted.warnings, "\(Self.harmless[index].0)")
    #expect(read.cluster?.keyFiles.map(\.position) == wanted.cluster?.keyFiles.map(\.position))
  }

  @Test("an accepted file is shown as it was written") func shows() {
    #expect(FileText.shown(Self.utf16(Self.commented, isLittleEndian: true)) == Self.commented)
    #expect(FileText.shown(Self.utf16(Self.commented, isLittleEndian: false, mark: false)) == Self.commented)
    #expect(FileText.shown(Array((Self.commented + "...\n").utf8)) == Self.commented + "...\n")
  }

  /// Text of the clean file, the text in its place, and the only error.
  static let faults: [(String, String, String)] = [
    ("  name: zone-a", "\tname: zone-a", "2:1: there is a tab (U+0009) here (write `  name: zone-a`)"),
    (
      "  name: zone-a", " \u{a0}name: zone-a",
      "2:2: there is a non-breaking space (U+00A0) here (write `  name: zone-a`)"
    ),
    ("name: zone-a", "name:\u{a0}zone-a", "2:8: there is a non-breaking space (U+00A0) here (write `  name: zone-a`)"),
    ("name: zone-a", "name:zone-a", "2:7: there is no space after a colon here (write `  name: zone-a`)"),
    ("name: zone-a", "name: “zone-a”", "2:9: there is a typographic quote (U+201C) here (write `  name: \"zone-a\"`)"),
    ("name: zone-a", "name：zone-a", "2:7: there is a full-width ： (U+FF1A) here (write `  name: zone-a`)"),
    (
      "pool: app}", "pool: ａpp}",
      "7:31: there is a full-width ａ (U+FF41) here (write `  web: {bind: [\"*:80\"], pool: app}`)"
    ),
    (
      "name: zone-a", "name: zone-a\u{200b}",
      "2:15: there is an invisible character (U+200B) here (write `  name: zone-a`)"
    ),
    (
      "\"*:80\"]", "“*:80”]",
      "7:16: there is a typographic quote (U+201C) here (write `  web: {bind: [\"*:80\"], pool: app}`)"
    ),
    (
      ", pool: app", ",pool:app",
      "7:28: there is no space after a colon here (write `  web: {bind: [\"*:80\"],pool: app}`)"
    ),
    ("cluster:\n", "```yaml\ncluster:\n", "1:1: there is a Markdown fence (```) here (remove this line)"),
  ]

  @Test("a character in the wrong place is named, with the right line", arguments: faults.indices)
  func named(_ index: Int) {
    let (right, wrong, message) = Self.faults[index]
    let text = Self.clean.replacing(right, with: wrong, maxReplacements: 1)
    #expect(text != Self.clean)
    #expect(errors(text) == ["afloat.yaml:\(message)"])
  }

  @Test("a file that is indented with tabs has one error of it, and its other errors") func everywhere() {
    let text = Self.clean.replacing("  ", with: "\t").replacing("pool: app}", with: "pool: ap}")
    let found = errors(text)
    #expect(found.count == 2)
    #expect(
      found[0].contains(
        "2:1: there is a tab (U+0009) here, and 5 more lines have the same error (write `  name: zone-a`)"))
    #expect(found[1].contains("there is no pool \"ap\""))
  }

  @Test("text may have such characters, and is not blamed for another error") func innocent() {
    let route = """
      listeners:
        web:
          bind: ["*:80"]
          routes:
            - match: {path: /}
              respond:
                status: 200
                # “see” the plan –\u{a0}here
                body: |
                  It’s\u{a0}closed – „back” soon：\tmaybe
                  ```
          pool: %
      pools:
        app: {servers: {s1: "192.0.2.21:8080"}}

      """
    #expect(errors(route.replacing("%", with: "app")) == [])
    #expect(
      errors(route.replacing("%", with: "ap")) == [
        "afloat.yaml:12:11: listeners.web.pool: there is no pool \"ap\" (did you mean \"app\"?)"
      ])
  }

  @Test("an address without its prefix length gets that of its interface") func prefix() {
    let text = cluster + web + "vips: {web: {addresses: [192.0.2.100]}}\n"
    #expect(errors(text)[0].hasSuffix("192.0.2.100 has no prefix length (for instance 192.0.2.100/24)"))
    var lines: [String] = []
    do throws(SettingsError) {
      _ = try Configuration.parse(Array(text.utf8), file: "a") { $0 == "eth0" ? [AddressPrefix("192.0.2.11/26")!] : [] }
    } catch { lines = error.lines }
    #expect(lines.first?.hasSuffix("(for instance 192.0.2.100/24)") == true, "it is in no network of the interface")
    let near = text.replacing("192.0.2.100", with: "192.0.2.50")
    do throws(SettingsError) {
      _ = try Configuration.parse(Array(near.utf8), file: "a") { $0 == "eth0" ? [AddressPrefix("192.0.2.11/26")!] : [] }
    } catch { lines = error.lines }
    #expect(
      lines.first?.hasSuffix("no prefix length (eth0 has 192.0.2.11/26 on this node: write 192.0.2.50/26)") == true)
  }
}

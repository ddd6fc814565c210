// Files that are no configurations at all, and seeded damage to the samples: no crash, and every error has a place.

import Primitives
import Settings
import Testing

@Suite("Hostile files") struct HostileFilesTests {
  @Test("bytes that are not UTF-8 are located") func notUTF8() {
    #expect(
      errors([0x61, 0x0a, 0x62, 0xff]) == [
        "afloat.yaml:2:2: the file is not valid UTF-8 at this position (save it as UTF-8)"
      ])
  }

  @Test("a huge file is refused unread") func hugeFile() {
    let text =
      "the file has 1100000 bytes, more than 1 MiB (a configuration is usually a few kilobytes; is this the right file?)"
    #expect(errors([UInt8](repeating: 0x23, count: 1_100_000)) == ["afloat.yaml:1:1: " + text])
  }

  @Test("deep nesting is refused", arguments: [40, 500, 999, 100_000]) func deepNesting(_ depth: Int) {
    let text = String(repeating: "[", count: depth) + String(repeating: "]", count: depth)
    let lines = errors(text)
    #expect(lines.count == 1)
    #expect(lines[0].hasSuffix("the file nests deeper than 32 levels (a valid configuration needs at most ten levels)"))
  }

  @Test("aliases of aliases are refused before they expand") func aliasBomb() {
    var bomb = "a0: &a0 [x,x,x,x,x,x,x,x,x]\n"
    for level in 1..<12 {
      bomb += "a\(level): &a\(level) [" + (0..<9).map { _ in "*a\(level - 1)" }.joined(separator: ",") + "]\n"
    }
    #expect(
      errors(bomb) == [
        "afloat.yaml:5:30: the file has more than 50000 values (use fewer YAML aliases)"
      ])
  }

  @Test("aliases that expand to too many values are refused") func wideAliases() {
    let list = "a: &a [" + (0..<2000).map { "\($0)" }.joined(separator: ",") + "]\n"
    let uses = "b: [" + (0..<100).map { _ in "*a" }.joined(separator: ",") + "]\n"
    let lines = errors(list + uses)
    #expect(lines.count == 1)
    #expect(lines[0].contains("the file has more than 50000 values (use fewer YAML aliases)"))
  }

  @Test func `many aliases of a few small anchors are accepted`() {
    let shared: KeyValuePairs<String, String> = [
      "check": "{http: /healthz}", "timeouts": "{connect: 1s}", "retry": "{attempts: 2}", "queue": "{size: 100}",
      "passive": "{eject: 10s}",
    ]
    var text: String = "listeners: {web: {bind: ['*:80'], pool: p0}}\npools:\n"
    for pool in 0..<100 {
      text += "  p\(pool):\n    servers: {s1: 192.0.2.20:8080}\n"
      for (key, value) in shared { text += "    \(key): \(pool == 0 ? "&\(key) \(value)" : "*\(key)")\n" }
    }
    #expect(errors(text).isEmpty)
  }

  @Test(arguments: ["*a", "{*a : 1}", "{<<: *a}"])
  func `aliases of a long text are refused at the one that exceeds the limit`(_ use: String) {
    let long: String = String(repeating: "x", count: use == "{*a : 1}" ? 1_024 : 100_000)
    let lines = errors("a: &a \(long)\nb:\n" + String(repeating: "- \(use)\n", count: 16_500))
    #expect(lines.count == 1)
    #expect(lines[0].contains("more than 16 MiB of text once its aliases are expanded"))
    #expect(lines[0].hasPrefix(long.count == 1_024 ? "afloat.yaml:16370:" : "afloat.yaml:169:"))
  }

  @Test(arguments: [31, 32]) func `a chain of aliases counts as nesting`(_ length: Int) {
    let lines = errors("a0: &a0 x\n" + (1...length).map { "a\($0): &a\($0) [*a\($0 - 1)]\n" }.joined())
    #expect(lines.contains { $0.contains("nests deeper than 32 levels") } == (length == 32))
  }

  @Test(arguments: [100, 200]) func `inherited defaults count as text`(_ poolCount: Int) {
    let defaults: String = "defaults: {pools: {check: {http: /\(String(repeating: "x", count: 100_000))}}}\n"
    let lines = errors(defaults + "pools:\n" + (0..<poolCount).map { "  p\($0): {}\n" }.joined())
    #expect(lines.contains { $0.hasPrefix("afloat.yaml:1:1: the file has more than 16 MiB") } == (poolCount == 200))
  }

  @Test func `a long key is refused`() {
    #expect(
      errors("? \(String(repeating: "k", count: 1_025))\n: 1\n") == [
        "afloat.yaml:1:3: this key has more than 1024 bytes (shorten it)"
      ])
  }

  @Test("more than a hundred errors are counted") func manyErrors() {
    let lines = errors((0..<150).map { "key\($0)x: 1\n" }.joined())
    #expect(lines.count == 101)
    #expect(lines.last == "afloat.yaml: and 50 more errors")
  }

  @Test("damaged samples never crash, and every error says where", arguments: Samples.names)
  func damagedSamples(_ name: String) throws {
    let original = try Samples.bytes(name)
    let lineCount = original.filter { $0 == 10 }.count + 2
    var random = SeededRandom(seed: StableHash.hash(name))
    let interesting: [UInt8] = Array("[]{},:&*!|>'\"%@`#?-~<= \n\t\r\u{0}0aé".utf8) + [0x80, 0xff]
    var refused = 0
    for _ in 0..<600 {
      var bytes = original
      for _ in 0...Int(random.next() % 4) {
        let index = Int(random.next() % UInt64(bytes.count))
        switch random.next() % 5 {
        case 0: bytes.remove(at: index)
        case 1: bytes.insert(interesting[Int(random.next() % UInt64(interesting.count))], at: index)
        case 2: bytes[index] = interesting[Int(random.next() % UInt64(interesting.count))]
        case 3:
          let end = min(bytes.count, index + Int(random.next() % 40))
          bytes.insert(contentsOf: bytes[index..<end], at: Int(random.next() % UInt64(bytes.count)))
        default: bytes.removeSubrange(index..<min(bytes.count, index + Int(random.next() % 20)))
        }
        if bytes.isEmpty { bytes = [10] }
      }
      do {
        _ = try Configuration.parse(bytes, file: "f")
      } catch {
        refused += 1
        #expect(!error.problems.isEmpty)
        for problem in error.problems {
          #expect(problem.position.line >= 1 && problem.position.column >= 1)
          #expect(problem.position.line <= lineCount + 200)
          #expect(!problem.message.isEmpty && !problem.message.contains("\n"), "\(problem)")
        }
      }
    }
    #expect(refused > 100, "the damage is too gentle to prove anything")
  }
}

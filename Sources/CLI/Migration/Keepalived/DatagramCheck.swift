// keepalived's UDP_CHECK and DNS_CHECK become the value of `check.udp`.

import Primitives

struct DatagramCheck {
  private static let types = [
    "A": 1, "NS": 2, "CNAME": 5, "SOA": 6, "MX": 15, "TXT": 16, "AAAA": 28, "RRSIG": 46, "DNSKEY": 48,
  ]
  /// Afloat's limit for `send` and `expect`.
  private static let maximumByteCount = 4096

  let checker: Directive

  var yaml: YAML? {
    if checker[0] == "UDP_CHECK", let check = udp() { return check }
    if checker[0] == "DNS_CHECK", let check = dns() { return check }
    checker.noteBlock(
      .incomplete,
      "The check now only sends an empty datagram, and fails on an ICMP error. "
        + "Set `check.udp.send` and `check.udp.expect`, or use `check: {script: PATH}`.")
    return .of(["send": Self.bytes("")])
  }

  private static func bytes(_ hex: String) -> YAML? {
    guard hex.count % 2 == 0, hex.count <= 2 * maximumByteCount, hex.allSatisfy({ $0.isASCII && $0.isHexDigit })
    else { return nil }
    return hex.isEmpty ? "\"\"" : .of(["hex": .word("\"\(hex)\"")])
  }

  private func udp() -> YAML? {
    guard let send = Self.bytes(checker.children.take("payload")?.words(from: 1).joined() ?? "") else { return nil }
    guard let reply = checker.children.take("require_reply") else { return .of(["send": send]) }
    let expect = Self.bytes(reply.words(from: 1).joined())
    if expect == nil {
      reply.note(
        .incomplete,
        "Any response now passes, because `check.udp.expect` has no wildcards. Set it to a fixed part of the response.")
    } else if reply.words.count > 1 {
      reply.note(.changed, "These bytes may now be anywhere in the response.")
    }
    return .of(["send": send, "expect": expect ?? Self.bytes("")])
  }

  private func dns() -> YAML? {
    let name = checker.children.take("name")?[1] ?? "."
    let labels = name.split(separator: ".").map { Array($0.utf8) }
    guard let type = Self.types[checker.children.take("type")?[1].uppercased() ?? "SOA"], name.utf8.count <= 254,
      labels.allSatisfy({ $0.count < 64 })
    else { return nil }
    let encoded: [UInt8] = labels.flatMap { [UInt8($0.count)] + $0 }
    let question = Hexadecimal.text(encoded) + "00\(Hexadecimal.text(UInt64(type), digits: 4))0001"
    checker.note(
      .incomplete,
      "The check sends the same query, but an error such as SERVFAIL now passes too. "
        + "To require a record, append c00c to `check.udp.expect.hex`; that needs a name other than the root.")
    // The header has an identifier, asks for recursion, and counts one question.
    return .of(["send": Self.bytes("af1001000001000000000000" + question), "expect": Self.bytes(question)])
  }
}

// Afloat's blocks at the top and at the end of pg_hba.conf. The rest of the file stays byte for byte.

internal import Control
internal import Primitives

struct AccessRules {
  private static let begin = Array("# Afloat: replication between the members. These lines are rewritten.".utf8)
  private static let beginOfLast: [UInt8] = Array("# Afloat: postgresql.hba_last. These lines are rewritten.".utf8)
  private static let end = Array("# Afloat: end".utf8)
  /// Afloat's own sessions depend on it.
  static let localRule = "local postgres postgres peer"
  /// A further former member replaces the oldest.
  private static let maximumFormerCount: Int = 64

  /// The lines between the marks.
  private(set) var block: [String] = []
  private(set) var lastBlock: [String] = []
  private var others: [ArraySlice<UInt8>]

  init(_ file: [UInt8]) {
    others = file.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
    lastBlock = takeBlock(from: Self.beginOfLast)
    block = takeBlock(from: Self.begin)
  }

  private mutating func takeBlock(from mark: [UInt8]) -> [String] {
    guard let first = others.firstIndex(where: { $0.starts(with: mark) }),
      let last = others[first...].firstIndex(where: { $0.starts(with: Self.end) })
    else { return [] }
    defer { others.removeSubrange(first...last) }
    return others[(first + 1)..<last].map { String(decoding: $0.filter { $0 != 13 }, as: UTF8.self) }
  }

  /// The configured lines that the block has now.
  var configured: [String] {
    block.filter {
      ![Self.memberRule, Self.strangerRule, Self.otherAddressRule].contains(where: $0.hasPrefix)
        && !$0.hasSuffix(Self.dormantMark)
        && !(Self.plainTextRules + [Self.localRule, Self.socketRule, Self.closingRule]).contains($0)
    }
  }

  /// False only for a file that release 0.3.0 has written.
  var requiresTLS: Bool { block.starts(with: Self.plainTextRules) }
  /// The role is rejected from the members' addresses too.
  var isClosed: Bool { block.contains(Self.closingRule) }
  var members: [IPAddress] { addresses(after: Self.memberRule) }

  /// Former members, oldest first, and then the present ones.
  var knownAddresses: [IPAddress] { addresses(after: Self.strangerRule) + members }

  /// Returns the lines that the operator's own part of the file has too.
  func ownRules(among lines: [String]) -> [String] {
    let own: [AccessRule] = AccessRule.all(in: ownLines)
    return lines.filter { AccessRule($0).map(own.contains) ?? false }
  }

  /// Whether the block keeps the role out from this address.
  func rejects(_ address: IPAddress) -> Bool {
    let admitsOthers: Bool = block.contains { $0.hasPrefix(Self.otherAddressRule) }
    return !members.contains(address)
      && (block.contains(Self.allStrangersRule) && !admitsOthers
        || addresses(after: Self.strangerRule).contains(address))
  }

  private func addresses(after prefix: String) -> [IPAddress] {
    block.filter { $0.hasPrefix(prefix) }.compactMap { AccessRule($0)?.network?.address }
  }

  private var ownLines: [String] { others.map { String(decoding: $0, as: UTF8.self) } }

  private static let memberRule = "host replication,postgres \(DebianCluster.role) "
  private static let strangerRule: String = "host replication,all \(DebianCluster.role) "
  private static let allStrangersRule: String = strangerRule + "all reject"
  private static let otherAddressRule: String = "hostssl replication,postgres \(DebianCluster.role) "
  private static let closingRule: String = "hostssl replication,all \(DebianCluster.role) all reject"
  private static let socketRule: String = "local replication,all \(DebianCluster.role) reject"
  private static let dormantMark: String = " reject # a trust rule needs your own ssl = on"
  /// These come first, so no rule of the operator admits the role without TLS either.
  private static let plainTextRules = ["replication", "all"].map { "hostnossl \($0) \(DebianCluster.role) all reject" }

  /// The file with lines for the members' addresses and the configured lines.
  /// - Parameter remembered: the last `knownAddresses`, which a replaced file may lack, and those of the witnesses.
  /// - Parameter withoutTLS: all rules of an operator who has `ssl = off`. Afloat's TLS must not wake a `trust` among them.
  func file(
    members: [String], remembered: [IPAddress] = [], configured: [String], last: [String] = [],
    isClosed: Bool = false, withoutTLS: [AccessRule] = []
  ) -> [UInt8] {
    var lines: [String] = Self.plainTextRules + (isClosed ? [Self.closingRule] : [])
    lines += members.map { "\(Self.memberRule)\($0)/\($0.contains(":") ? 128 : 32) scram-sha-256" }
    let current: [IPAddress] = members.compactMap { IPAddress($0) }
    let known: [IPAddress] = knownAddresses
    let former: [IPAddress] = (remembered.filter { !known.contains($0) } + known).filter { !current.contains($0) }
    lines += former.suffix(Self.maximumFormerCount).map { "\(Self.strangerRule)\($0)/\($0.bitCount) reject" }
    // The block decides every login of the role, so no `trust` or `password` below applies to it.
    lines += Self.otherAddresses(in: AccessRule.all(in: configured + ownLines + last))
    lines += [Self.allStrangersRule, Self.socketRule]
    lines += withoutTLS.filter { $0.type == "hostssl" && $0.authentication.first == "trust" }.map(Self.rejection)
    if !Self.admitsLocalSuperuser(configured + ownLines + last) { lines.append(Self.localRule) }
    var all = [Self.begin] + (lines + configured).map { Array($0.utf8) } + [Self.end] + others.map(Array.init)
    // A repeated rule has no effect, and would make this file differ from those of the other members.
    let repeated: [String] = ownRules(among: last)
    let appended: [String] = last.filter { !repeated.contains($0) }
    if !appended.isEmpty {
      if all.last == [] { all.removeLast() }
      all += [Self.beginOfLast] + appended.map { Array($0.utf8) } + [Self.end, []]
    }
    return Array(all.joined(separator: [UInt8(ascii: "\n")]))
  }

  /// A member with several addresses may connect from one that Afloat does not know. So the operator's rules still say from where
  /// the role may log in. An included file stands for the server's own networks.
  private static func otherAddresses(in rules: [AccessRule]) -> [String] {
    guard let last: Int = rules.lastIndex(where: mayServeMember) else { return [] }
    return rules[...last].compactMap { rule in
      if rule.isInclude { return "\(otherAddressRule)samenet scram-sha-256" }
      guard mayServeMember(rule) || rejectsRole(rule) else { return nil }
      let source: String = rule.words.dropFirst(3).dropLast(rule.authentication.count).joined(separator: " ")
      return "\(otherAddressRule)\(source) \(rule.admits ? "scram-sha-256" : "reject")"
    }
  }

  /// A list from a file stands for all names, because its path may be relative to an included file.
  private static func rejection(of rule: AccessRule) -> String {
    var words: [String] = Array(rule.words.dropLast(rule.authentication.count))
    if words[1].contains("@") { words[1] = "replication,all" }
    if words[2].contains("@") { words[2] = "all" }
    return words.joined(separator: " ") + dormantMark
  }

  private static func rejectsRole(_ rule: AccessRule) -> Bool {
    rule.isRemote && !rule.admits && ["host", "hostssl", "hostnogssenc"].contains(rule.type)
      && rule.users.contains(where: ["all", DebianCluster.role].contains)
      && rule.databases.contains(where: ["all", "postgres", "replication"].contains)
  }

  private static func mayServeMember(_ rule: AccessRule) -> Bool {
    guard rule.isRemote, rule.admits else { return rule.isInclude }
    if rule.users.contains(where: { $0.filter { $0 != "\"" } == DebianCluster.role }) { return true }
    return rule.databases.contains { $0 == "replication" || $0.hasPrefix("@") }
      && rule.users.contains { $0 == "all" || ["@", "+", "/"].contains($0.drop { $0 == "\"" }.prefix(1)) }
  }

  /// The configured lines for all users and databases that override rules of the file, each with those rules.
  /// Earlier releases of `afloat init` wrote such a line.
  var hiddenRules: [(line: String, hidden: [String])] {
    let own: [AccessRule] = AccessRule.all(in: ownLines).filter { $0.isRemote && $0.databases != ["replication"] }
    return AccessRule.all(in: configured).compactMap { broad in
      guard broad.words.starts(with: ["host", "all", "all"]), broad.authentication == ["scram-sha-256"],
        let network = broad.network
      else { return nil }
      let hidden: [AccessRule] = own.filter { rule in
        (rule.authentication != broad.authentication || rule.type != broad.type)
          && rule.network.map { $0.contains(network.address) || network.contains($0.address) } ?? true
      }
      // Options may hold passwords.
      let texts: [String] = hidden.map { $0.words.dropLast(max(0, $0.authentication.count - 1)).joined(separator: " ") }
      return texts.isEmpty ? nil : (broad.text, texts)
    }
  }

  /// Whether the first rule that may match lets the system user postgres in without a password.
  private static func admitsLocalSuperuser(_ lines: [String]) -> Bool {
    func mayMatch(_ word: some StringProtocol) -> Bool {
      let name: String = String(word.filter { $0 != "\"" })
      return ["all", "postgres", "sameuser", "samerole"].contains(name) || ["@", "/"].contains(name.prefix(1))
    }
    let first: AccessRule? = AccessRule.all(in: lines).first {
      $0.isInclude || $0.type == "local" && $0.databases.contains(where: mayMatch) && $0.users.contains(where: mayMatch)
    }
    return first.map { !$0.isInclude && [["peer"], ["trust"]].contains($0.words.dropFirst(3)) } ?? false
  }
}

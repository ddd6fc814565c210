// The users of a `userlist` that a rule admits, and their htpasswd file. No note may quote a password or a hash.

struct UserSet: Hashable {
  /// Lengths of the digests of crypt(3), by method.
  private static let digests = ["1": 22, "2a": 53, "2b": 53, "2y": 53, "5": 43, "6": 86, "y": 43]
  /// Afloat's limit. A user with a longer name or hash is left out.
  private static let longestField = 255

  let list: String
  /// For the comment in the file.
  let origin: String
  private(set) var groups: [String]
  /// Lines of the file.
  private(set) var entries: [String] = []

  /// From `http_auth(LIST)` or `http_auth_group(LIST) GROUP…`.
  init?(_ test: Comparison, in sections: [Section]) {
    guard test.sample.name == (test.values.isEmpty ? "http_auth" : "http_auth_group"), test.method == "str",
      let section = sections.first(where: { $0.kind == "userlist" && $0.name == test.sample.argument })
    else { return nil }
    (list, origin, groups) = (section.name, "the userlist \(section.name)", test.values)
    section.head.takeBlock()
    let members: Set<String> = Set(
      section.all("group").filter { test.values.contains($0[1]) && $0[2] == "users" }.flatMap { $0[3].parts(",") })
    var seen: Set<String> = []
    for user in section.all("user") where seen.insert(user[1]).inserted {
      let options = user.words(from: 2).chunks(of: 2).filter { $0.count == 2 }
      let own = options.last { $0[0] == "groups" }?[1].parts(",") ?? []
      guard groups.isEmpty || members.contains(user[1]) || own.contains(where: test.values.contains) else { continue }
      add(user[1], hash: options.last(where: { $0[0].hasSuffix("password") }).flatMap(Self.hash), from: user)
    }
  }

  /// From lines of `stats auth USER:PASSWORD`.
  init(statistics lines: [Directive]) {
    (list, origin, groups) = ("statistics", "stats auth", [])
    var seen: Set<String> = []
    for line in lines {
      let name: String = line.take()[2].parts(":")[0]
      guard seen.insert(name).inserted else { continue }
      add(name, hash: Self.hash(["insecure-password", String(line[2].dropFirst(name.count + 1))]), from: line)
    }
  }

  private mutating func add(_ name: String, hash: String?, from line: Directive) {
    guard let hash, Self.isField(hash), Self.isField(name), !name.contains(":"), !name.hasPrefix("#") else {
      return line.note(
        .closed,
        "This user can no longer sign in: the name or password does not fit an htpasswd file. Add the user with `htpasswd -B`."
      )
    }
    entries.append("\(name):\(hash)\n")
  }

  private static func isField(_ text: String) -> Bool {
    (1...longestField).contains(text.utf8.count) && text == text.trimmed && text.utf8.allSatisfy { $0 >= 32 }
      && !text.contains("\u{fffd}")
  }

  private static func hash(_ option: [String]) -> String? {
    let (text, parts) = (option[1], option[1].parts("$"))
    if option[0] == "insecure-password" { return text.isEmpty ? nil : "{PLAIN}" + text }
    let length = parts.count == 1 ? 13 : parts.count >= 4 && parts[0].isEmpty ? digests[parts[1]] : nil
    return text.isMade(of: "$./=") && parts.last?.count == length ? text : nil
  }

  /// The entries may be many, and nearly always follow from the rest.
  func hash(into hasher: inout Hasher) { hasher.combine([list] + groups) }

  func isSubset(of other: UserSet) -> Bool { entries == other.entries || Set(entries).isSubset(of: other.entries) }

  /// Nil for two lists, since their hashes cannot be compared.
  func intersection(_ other: UserSet) -> UserSet? {
    var both = self
    both.groups = (groups + other.groups).distinct
    if entries != other.entries { both.entries = entries.filter(Set(other.entries).contains) }
    return list == other.list ? both : nil
  }
}

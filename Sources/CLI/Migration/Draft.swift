// The Afloat file while the translators fill it. A draft lives for one migration.

final class Draft {
  // Of all files together; more is refused.
  private static let maximumDirectives = 50_000
  /// With each use of an included file or of a variable.
  private static let maximumByteCount = 16 << 20
  /// Each section counts the lines that it gets from `defaults`.
  private static let maximumInheritedCount = 100_000

  let surroundings: Translation.Surroundings
  var cluster = Mapping()
  var vips = Mapping()
  var listeners = Mapping()
  var pools = Mapping()
  /// Further keys of the top level.
  var others = Mapping()
  /// A command with all words of one set reaches HAProxy's statistics: a socket, a port, or a port and a path.
  var statistics: [Set<String>] = []
  /// The pool that leads to the statistics page. It has no say in `defaults`.
  var statisticsPool: String?
  private(set) var scripts: [Translation.Script] = []
  private var scriptNames = Mapping()
  private(set) var passwordFiles: [Translation.File] = []
  private var passwordNames = Mapping()
  private var directives: [Directive] = []
  private var counts: (lines: Int, bytes: Int, inherited: Int) = (0, 0, 0)
  private var passwordPaths: [UserSet: String] = [:]
  private var bound: [String: [ClosedRange<Int>]] = [:]

  var lists: AddressLists

  init(_ surroundings: Translation.Surroundings, lists: AddressLists) {
    (self.surroundings, self.lists) = (surroundings, lists)
  }

  /// Refuses a file that is surely beyond the limits, which is much faster than parsing it.
  func admit(_ file: Translation.File) throws(TranslationFault) {
    try register(byteCount: file.text.utf8.count, at: file.path)
    for line in file.text.lines {
      // A line that starts with a small letter holds a directive.
      guard let first: UInt8 = line.utf8.first(where: { $0 > 32 }), first >= 97, first <= 122 else { continue }
      counts.lines += 1
      guard counts.lines <= Self.maximumDirectives else { throw Self.excess(in: file.path) }
    }
  }

  func register(_ directive: Directive) throws(TranslationFault) {
    guard directives.count < Self.maximumDirectives else { throw Self.excess(in: directive.file) }
    directives.append(directive)
  }

  private static func excess(in file: String) -> TranslationFault {
    TranslationFault(file, "there are more than \(maximumDirectives) directives", "import the configuration in parts")
  }

  func register(byteCount: Int, at place: String) throws(TranslationFault) {
    counts.bytes += byteCount
    guard counts.bytes <= Self.maximumByteCount else {
      throw TranslationFault(
        place, "the input has more than 16 MiB, with its includes and variables", "import the configuration in parts")
    }
  }

  func register(inherited count: Int, at place: String) throws(TranslationFault) {
    counts.inherited += count
    guard counts.inherited <= Self.maximumInheritedCount else {
      throw TranslationFault(
        place, "the sections inherit more than \(Self.maximumInheritedCount) lines in all", "shorten the defaults")
    }
  }

  /// Reads a file that a directive names. A relative path starts at the directive's own file.
  func read(_ path: String, for directive: Directive) -> String? {
    surroundings.read(path.hasPrefix("/") ? path : directive.file.folder + path)
  }

  func absolutePath(_ path: String, for directive: Directive) -> String {
    let whole = path.hasPrefix("/") ? path : directive.file.folder + path
    return whole.hasPrefix("/") ? whole : (surroundings.directory.before("/") ?? surroundings.directory) + "/" + whole
  }

  /// The lines of a list or map file, without comments.
  func entries(of path: String, for directive: Directive) -> [String]? {
    read(path, for: directive)?.lines.map(\.trimmed).filter { !$0.isEmpty && !$0.hasPrefix("#") }
  }

  /// False, with a note, if another listener has one of these ports.
  func claim(_ host: String, _ ports: ClosedRange<Int>, for directive: Directive) -> Bool {
    if bound[host, default: []].contains(where: { $0.overlaps(ports) }) {
      directive.note(
        .open,
        "An earlier line already binds this address and port, "
          + "so clients get that section's rules instead of this section's. Remove one of the two lines.")
      return false
    }
    bound[host, default: []].append(ports)
    return true
  }

  /// Returns the name of an htpasswd file with these users.
  func passwordFile(_ users: UserSet) -> String {
    if let known: String = passwordPaths[users] { return known }
    let text = "# Written by afloat import from \(users.origin.printable).\n" + users.entries.joined()
    if let known = passwordFiles.first(where: { $0.text == text }) {
      passwordPaths[users] = known.path
      return known.path
    }
    let name = passwordNames.add(([users.list] + users.groups).joined(separator: "-"), "") + ".htpasswd"
    passwordFiles.append(.init(path: name, text: text))
    passwordPaths[users] = name
    return name
  }

  /// Returns the path of a shell script with these lines.
  func script(_ name: String, _ lines: [String], isPrivate: Bool = true) -> YAML {
    let text = (["#!/bin/sh", "# Written by afloat import."] + lines).joined(separator: "\n") + "\n"
    if let known = scripts.first(where: { $0.text == text }) { return .text(known.path) }
    let path = surroundings.scriptFolder + "/" + scriptNames.add(name, "")
    scripts.append(.init(path: path, text: text, isPrivate: isPrivate))
    return .text(path)
  }

  func finishNotes() -> [Note] {
    for directive in directives where !directive.isTaken {
      let advice = Advice.on(directive)
      directive.noteBlock(advice.kind, advice.text)
    }
    let notes = directives.flatMap(\.notes).distinct
    return Note.Kind.allCases.flatMap { kind in notes.filter { $0.kind == kind } }
  }

  func text(sources: [String], notes: [Note]) -> String {
    var (listeners, pools) = (listeners, pools)
    if let statisticsPool { pools[statisticsPool] = nil }
    let defaults = YAML.of([
      "listeners": Self.hoist(["timeouts", "limits", "forwarded", "error_pages"], from: &listeners),
      "pools": Self.hoist(
        ["balance", "timeouts", "retry", "when_unreachable", "queue", "passive", "reuse"], from: &pools),
    ])
    if let statisticsPool { pools[statisticsPool] = self.pools[statisticsPool] }
    var file = Mapping([
      "cluster": cluster.value, "vips": vips.value, "defaults": defaults, "listeners": listeners.value,
      "pools": pools.value,
    ])
    file.merge(others)
    func comments(_ notes: [Note]) -> [String] { Note.report(notes).map { $0.isEmpty ? "" : "# " + $0 } }
    var lines = ["# Written by afloat import from \(sources.joined(separator: ", ").printable)."]
    lines += comments(notes.filter(\.kind.needsDecision))
    for entry in file.entries { lines += [""] + entry.value.lines(lead: entry.key + ":", depth: 0) }
    lines += comments(notes.filter { !$0.kind.needsDecision })
    return lines.joined(separator: "\n") + "\n"
  }

  /// Moves out the keys on which all entries agree.
  private static func hoist(_ keys: [String], from group: inout Mapping) -> YAML? {
    var maps = group.entries.map { if case .map(let map) = $0.value { map } else { Mapping() } }
    var common = Mapping()
    for key in keys where maps.count > 1 && maps.allSatisfy({ $0[key] == maps[0][key] }) {
      common[key] = maps[0][key]
      for index in maps.indices { maps[index][key] = nil }
    }
    for (entry, map) in zip(group.entries, maps) { group[entry.key] = .map(map) }
    return common.value
  }
}

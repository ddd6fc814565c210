// A void access rule is an error of the file. It does not stop the file from loading, because a configuration that is in force
// must survive a restart, an upgrade and the undoing of a trial.

package struct VoidAccessRule: Equatable, Sendable {
  package let listener: String
  let position: Position
  /// The route's conditions, or the list's path. Unlike the message, it stays when routes or lines move.
  let subject: String
}

extension Configuration {
  package func refuseVoidAccessRules(file: String) throws(SettingsError) {
    let problems: [Problem] = voidAccessRules.sorted { $0.key < $1.key }.map { Problem($1.position, $0) }
    if !problems.isEmpty { throw SettingsError(file: file, problems: problems) }
  }

  /// The messages of the void rules that `earlier` lacks. The others must not block unrelated changes, such as a removed user.
  package func voidAccessRules(since earlier: Configuration) -> [String] {
    voidAccessRules.filter { _, rule in
      !earlier.voidAccessRules.values.contains { $0.listener == rule.listener && $0.subject == rule.subject }
    }.keys.sorted()
  }
}

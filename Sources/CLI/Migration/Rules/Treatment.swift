// The changes that rules have made to a request on its way: edited headers, a rewritten path and a rate limit.

struct Treatment {
  var edits: [HeaderEdit] = []
  var rewrite: PrefixRewrite?
  var rateLimit: YAML?
  /// Later conditions on these would see other values than Afloat's routes do.
  var altered: Set<Criterion.Subject> = []

  mutating func apply(_ edit: HeaderEdit) {
    let name = edit.name.lowercased()
    if !edit.isOfResponse { altered.insert(.header(name)) }
    if edit.replaces { edits.removeAll { $0.isOfResponse == edit.isOfResponse && $0.name.lowercased() == name } }
    edits.append(edit)
  }

  func headers(ofResponse: Bool) -> YAML? {
    let edits = edits.filter { $0.isOfResponse == ofResponse }
    var (set, add) = (Mapping(), Mapping())
    var remove: [String] = []
    for name in edits.map({ $0.name.lowercased() }).distinct {
      let own = edits.filter { $0.name.lowercased() == name }
      guard let values = YAML.oneOrList(own.compactMap(\.value)) else {
        remove.append(own[0].name)
        continue
      }
      if own[0].replaces { set[own[0].name] = values } else { add[own[0].name] = values }
    }
    return .of(["set": set.value, "add": add.value, "remove": .oneOrList(remove)])
  }
}

struct HeaderEdit {
  var isOfResponse: Bool
  var name: String
  /// Nil removes the field.
  var value: String?
  var replaces = true
  /// Set where `value` is a log format that each bind resolves.
  var bindValue: BindValue?

  static func isForwarded(_ name: String) -> Bool { name == "forwarded" || name.hasPrefix("x-forwarded-") }
}

// The changes that rules have made to a request on its way, as keys of its route.

struct Treatment {
  var view = MessageView()
  /// By fetch, such as `var(txn.host)`. The value of an absent variable is unknown.
  var variables: [String: Variable] = [:]
  var rateLimit: YAML?
  var realm = ""
  var isSilent = false
  /// The pattern whose groups the new path uses.
  var groups: String?
  var locations: [(from: String, to: Template)] = []
  var interceptions: [Interception] = []
  /// Each backend gets its share of the requests that the earlier ones leave.
  var canaries: [(backend: String, share: Double, line: Directive)] = []
  private var edits: [(edit: HeaderEdit, value: Template?)] = []

  /// A nil value removes the header.
  mutating func apply(_ edit: HeaderEdit, value: Template?) {
    let name = edit.name.lowercased()
    if edit.isOfResponse { view.alteredInResponse.insert(name) } else { view.altered.insert(.header(name)) }
    if edit.replaces {
      edits.removeAll { $0.edit.isOfResponse == edit.isOfResponse && $0.edit.name.lowercased() == name }
    }
    edits.append((edit, value))
  }

  /// The keys for a route that forwards to servers.
  var keys: Mapping {
    let prefixes = locations.compactMap { YAML.of(["from": .text($0.from), "to": $0.to.yaml]) }
    return Mapping([
      "rewrite": .of(["prefix": view.rewrite?.yaml, "path": view.path?.yaml, "location": .oneOrList(values: prefixes)]),
      "headers": .of(["request": headers(ofResponse: false), "response": headers(ofResponse: true)]),
      "rate_limit": rateLimit, RouteTable.groupsKey: groups.map(YAML.text),
    ])
  }

  private func headers(ofResponse: Bool) -> YAML? {
    let edits = edits.filter { $0.edit.isOfResponse == ofResponse }
    var (set, add) = (Mapping(), Mapping())
    var remove: [String] = []
    for name in edits.map({ $0.edit.name.lowercased() }).distinct {
      let own = edits.filter { $0.edit.name.lowercased() == name }
      let first = own[0].edit
      guard let values = YAML.oneOrList(values: own.compactMap { $0.value?.yaml }) else {
        remove.append(first.name)
        continue
      }
      if first.replaces { set[first.name] = values } else { add[first.name] = values }
    }
    return .of(["set": set.value, "add": add.value, "remove": .oneOrList(remove)])
  }
}

struct HeaderEdit {
  var isOfResponse: Bool
  var name: String
  /// A log format. Nil removes the header.
  var format: String?
  var replaces = true

  var removal: HeaderEdit { HeaderEdit(isOfResponse: isOfResponse, name: name) }

  static func isForwarded(_ name: String) -> Bool { name == "forwarded" || name.hasPrefix("x-forwarded-") }
}

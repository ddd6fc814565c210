// The edits of one message, as keys of a route. Conditions and values see the message as it arrived, so only the edits of the
// same header have to stay in order.

struct HeaderEdits {
  /// Afloat's limit for `headers.on_response`. An edit that needs more entries is refused.
  static let maximumEntries = 16

  private typealias Step = (edit: HeaderEdit, value: Template?)

  /// The first group has no condition. The others are the entries of `on_response`.
  private var groups: [(match: ResponseMatch, steps: [Step])] = [(ResponseMatch(Match()), [])]

  /// False, without a change, if the edit does not fit.
  mutating func append(_ edit: HeaderEdit, value: Template?) -> Bool {
    func isSameHeader(_ step: Step) -> Bool { step.edit.name.lowercased() == edit.name.lowercased() }
    // Replacing a header twice does no harm, but adding it twice does.
    guard let matches = ResponseMatch.list(edit.responses, mayOverlap: edit.replaces) else { return false }
    var next = groups
    for match in matches {
      for index in next.indices where edit.replaces && (match.isAlways || next[index].match == match) {
        next[index].steps.removeAll(where: isSameHeader)
      }
      let earliest = next.lastIndex { $0.steps.contains(where: isSameHeader) } ?? 0
      if let index = next[earliest...].firstIndex(where: { $0.match == match }) {
        next[index].steps.append((edit, value))
      } else {
        next.append((match, [(edit, value)]))
      }
    }
    let entries = next.dropFirst().filter { !$0.steps.isEmpty }
    guard entries.count <= Self.maximumEntries else { return false }
    groups = [next[0]] + entries
    return true
  }

  var always: YAML? { Self.keys(groups[0].steps).value }

  var conditional: YAML? {
    let entries = groups.dropFirst().map { group in
      var entry = Mapping(["match": group.match.yaml])
      entry.merge(Self.keys(group.steps))
      return YAML.map(entry)
    }
    return entries.isEmpty ? nil : .list(entries)
  }

  private static func keys(_ edits: [Step]) -> Mapping {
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
    return Mapping(["set": set.value, "add": add.value, "remove": .oneOrList(remove)])
  }
}

// The differences between two files, a line each, which starts with the key: "pools.app.check.every: 2s → 1s".
// It knows the shapes of YAML, and next to nothing of single keys.

internal import Primitives

struct KeyChanges {
  private struct Place {
    var keys: [String] = []
    /// As in errors, but an item with a name goes by it: `listeners.web.routes[api].pool`.
    var label: String = ""
    var isItem: Bool = false

    func entering(_ key: String) -> Place {
      Place(keys: keys + [key], label: keys.isEmpty ? key : "\(label).\(key.abbreviated)")
    }

    func item(_ items: [WrittenValue], _ index: Int) -> Place {
      Place(keys: keys, label: "\(label)[\(items[index]["name"]?.text?.abbreviated ?? String(index))]", isItem: true)
    }

    /// Such a thing comes or goes in one line, without a line for each of its keys.
    var isWhole: Bool {
      switch keys.count {
      case _ where isItem: true
      case 2: ["vips", "services", "listeners", "pools"].contains(keys[0])
      case 3: keys.starts(with: ["cluster", "members"]) || keys.starts(with: ["dns", "names"])
      case 4: keys[0] == "pools" && keys[2] == "servers" && keys[3] != "members"
      default: false
      }
    }
  }

  /// A map may be written as the value of such a key alone, as in `s1: 192.0.2.21:8080`.
  private static let shortForms: [String] = ["address", "run", "server"]
  /// The order of these maps has a meaning.
  private static let orderedMaps: [String] = ["members", "servers", "sites", "names"]

  private let ignored: [[String]]
  private(set) var lines: [String] = []

  /// Changes at or below the `ignored` keys get no line.
  init(from before: WrittenValue, to after: WrittenValue, ignoring ignored: [[String]]) {
    self.ignored = ignored
    compare(before, after, at: Place())
  }

  private mutating func compare(_ old: WrittenValue?, _ new: WrittenValue?, at place: Place) {
    guard old != new, !ignored.contains(place.keys) else { return }
    switch (old, new) {
    case (nil, nil): break
    case (nil, let value?): noteOneSided(value, isNew: true, at: place)
    case (let value?, nil): noteOneSided(value, isNew: false, at: place)
    case (let old?, let new?):
      switch (old, new) {
      case (.list, _), (_, .list): compareLists(old, new, at: place)
      case (.text, .text): lines.append(replacement(old, new, at: place) ?? "\(place.label) changes")
      case (.map, .map): compareMaps(old.entries, new.entries, at: place)
      case (.text, .map):
        let short = Self.shortForm(old, of: new)
        if short.isEmpty { note(old, " is no longer ", otherwise: " changes", at: place) }
        compareMaps(short, new.entries, at: place)
      case (.map, .text):
        let short = Self.shortForm(new, of: old)
        if short.isEmpty { note(new, " is now ", otherwise: " changes", at: place) }
        compareMaps(old.entries, short, at: place)
      }
    }
  }

  private static func shortForm(_ value: WrittenValue, of map: WrittenValue) -> [WrittenValue.Entry] {
    map.entries.filter { shortForms.contains($0.key) && $0.value == value }
  }

  private mutating func note(_ value: WrittenValue, _ words: String, otherwise: String, at place: Place) {
    lines.append(place.label + (value.shown(under: place.keys).map { words + $0 } ?? otherwise))
  }

  /// Nil if the values cannot be shown, or differ only in their secret parts.
  private func replacement(_ old: WrittenValue, _ new: WrittenValue, at place: Place) -> String? {
    guard let before = old.shown(under: place.keys), let after = new.shown(under: place.keys), before != after else {
      return nil
    }
    return "\(place.label): \(before) → \(after)"
  }

  private mutating func noteOneSided(_ value: WrittenValue, isNew: Bool, at place: Place) {
    switch value {
    case .map(let entries) where !entries.isEmpty && !place.isWhole:
      compareMaps(isNew ? [] : entries, isNew ? entries : [], at: place)
    case .list(let items) where items.contains(where: { $0.text == nil }):
      compareItems(isNew ? [] : items, isNew ? items : [], at: place)
    default:
      let verb = isNew ? " is new" : " is removed"
      note(value, verb + (isNew ? ": " : ": it was "), otherwise: verb, at: place)
    }
  }

  private mutating func compareMaps(_ old: [WrittenValue.Entry], _ new: [WrittenValue.Entry], at place: Place) {
    let before = Dictionary(old.map { ($0.key, $0.value) }, uniquingKeysWith: { $1 })
    let after = Dictionary(new.map { ($0.key, $0.value) }, uniquingKeysWith: { $1 })
    for entry in old { compare(entry.value, after[entry.key], at: place.entering(entry.key)) }
    for entry in new where before[entry.key] == nil { compare(nil, entry.value, at: place.entering(entry.key)) }
    let kept: [String] = old.map(\.key).filter { after[$0] != nil }
    if Self.orderedMaps.contains(place.keys.last ?? ""), kept != new.map(\.key).filter({ before[$0] != nil }) {
      noteOrder(at: place)
    }
  }

  private mutating func noteOrder(at place: Place) { lines.append("\(place.label): the order changes") }

  // MARK: Lists

  private mutating func compareLists(_ old: WrittenValue, _ new: WrittenValue, at place: Place) {
    guard (old.items + new.items).allSatisfy({ $0.text != nil }) else {
      return compareItems(old.items, new.items, at: place)
    }
    if let line = replacement(old, new, at: place) { return lines.append(line) }
    // A long list names only the entries that come or go.
    func missing(_ items: [WrittenValue], from others: [WrittenValue]) -> [String] {
      let known = Set(others)
      return items.filter { !known.contains($0) }.compactMap { $0.shown(under: place.keys) }
    }
    let (lost, gained) = (missing(old.items, from: new.items), missing(new.items, from: old.items))
    if !lost.isEmpty { lines.append("\(place.label) loses \(lost.shortList)") }
    if !gained.isEmpty { lines.append("\(place.label) gains \(gained.shortList)") }
    if lost.isEmpty && gained.isEmpty { lines.append("\(place.label) changes") }
  }

  private mutating func compareItems(_ old: [WrittenValue], _ new: [WrittenValue], at place: Place) {
    let origins = Self.origins(of: new, among: old)
    let kept: [Int] = origins.compactMap(\.self)
    for index in Set(old.indices).subtracting(kept).sorted() { compare(old[index], nil, at: place.item(old, index)) }
    for index in new.indices { compare(origins[index].map { old[$0] }, new[index], at: place.item(new, index)) }
    if kept != kept.sorted() { noteOrder(at: place) }
  }

  /// For each new item, the index of the old one that it continues: an equal one, or else one with its name, conditions or place.
  private static func origins(of new: [WrittenValue], among old: [WrittenValue]) -> [Int?] {
    let likenesses: [([WrittenValue], Int) -> WrittenValue?] = [
      { $0[$1] }, { $0[$1]["name"] }, { $0[$1]["match"] }, { .text(String($1)) },
    ]
    var (origins, isFree) = ([Int?](repeating: nil, count: new.count), [Bool](repeating: true, count: old.count))
    for likeness in likenesses {
      // The first of equal candidates is at the end.
      var free: [WrittenValue: [Int]] = [:]
      for index in old.indices.reversed() where isFree[index] {
        if let key: WrittenValue = likeness(old, index) { free[key, default: []].append(index) }
      }
      for index in new.indices where origins[index] == nil {
        guard let key: WrittenValue = likeness(new, index), let found: Int = free[key]?.popLast() else { continue }
        (origins[index], isFree[found]) = (found, false)
      }
    }
    return origins
  }
}

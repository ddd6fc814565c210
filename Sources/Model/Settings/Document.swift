// YAML text → a small tree with the place of every key and value. An alias shares the value of its anchor and adds that value's
// known size, so the limits hold for the expanded file although nothing is expanded.

struct YAMLValue {
  enum Content {
    /// Nothing, `~` or `null`.
    case empty
    /// `isPlain`: written without quotes.
    case scalar(String, isPlain: Bool)
    case sequence([YAMLValue])
    case mapping([YAMLPair])
  }
  var position: Position
  var content: Content

  /// For messages: "a list".
  var kind: String {
    switch content {
    case .empty: "empty"
    case .scalar(let text, _): "\"\(text.abbreviated)\""
    case .sequence: "a list"
    case .mapping: "a map"
    }
  }
}

struct YAMLPair {
  var key: String
  var keyPosition: Position
  var value: YAMLValue
}

extension String {
  /// For messages: one line, at most 60 characters.
  var abbreviated: String {
    let line = String(unicodeScalars.prefix(1_000).map { $0.value < 32 || $0.value == 127 ? " " : Character($0) })
    return line.count <= 60 ? line : line.prefix(57) + "..."
  }
}

enum Document {
  // A file beyond one of these limits is refused. All but the first count an alias as the value that it stands for.
  static let maximumByteCount = 1 << 20
  static let maximumDepth = 32
  static let maximumValueCount = 50_000
  /// Of all keys and values. It also holds once `defaults` have been applied.
  static let maximumTextByteCount = 16 << 20
  /// Each value below a key has that key in its path.
  static let maximumKeyByteCount = 1_024

  static let remedyForDepth = "a valid configuration needs at most ten levels"

  /// The tree of the only document in `text`, and the problems on the way. Nil if there is nothing to go on with.
  static func parse(_ text: String) -> (root: YAMLValue?, problems: [Problem]) {
    var builder = TreeBuilder(events: YAMLEvents(text))
    do throws(Problem) {
      let root: YAMLValue? = try builder.document()
      return (root, builder.problems)
    } catch {
      return (nil, [error])
    }
  }
}

extension YAMLValue {
  /// The bytes of all keys and values.
  var textByteCount: Int {
    switch content {
    case .empty: 0
    case .scalar(let text, _): text.utf8.count
    case .sequence(let items): items.reduce(0) { $0 + $1.textByteCount }
    case .mapping(let pairs): pairs.reduce(0) { $0 + $1.key.utf8.count + $1.value.textByteCount }
    }
  }
}

private struct TreeBuilder {
  private struct Node {
    var value: YAMLValue
    /// Of a scalar, even if it means an empty value. A key needs it.
    var text: String?
    /// The levels below it.
    var height = 0
    var valueCount = 1
    var byteCount = 0
  }

  private let events: YAMLEvents
  private(set) var problems: [Problem] = []
  private var anchors: [String: Node] = [:]
  /// So far, with aliases expanded.
  private var valueCount = 0
  private var byteCount = 0

  init(events: YAMLEvents) { self.events = events }

  mutating func document() throws(Problem) -> YAMLValue? {
    guard case .documentStart = try events.next().kind else { return nil }
    let root: Node = try node(events.next(), depth: 0)
    let next: YAMLEvent = try events.next()
    if case .documentStart = next.kind {
      throw Problem(next.position, "a second YAML document begins here", "a configuration is one document; remove ---")
    }
    return root.value
  }

  /// Adds a node's size to the file's.
  private mutating func count(_ node: Node, at position: Position, depth: Int) throws(Problem) {
    valueCount += node.valueCount
    byteCount += node.byteCount
    let remedy: String = anchors.isEmpty ? "list fewer entries" : "use fewer YAML aliases"
    guard valueCount <= Document.maximumValueCount else {
      throw Problem.excess(position, "the file has more than \(Document.maximumValueCount) values", remedy)
    }
    guard byteCount <= Document.maximumTextByteCount else {
      throw Problem.excess(position, "the file has more than 16 MiB of text once its aliases are expanded", remedy)
    }
    guard depth + node.height <= Document.maximumDepth else {
      throw Problem.excess(
        position, "the file nests deeper than \(Document.maximumDepth) levels", Document.remedyForDepth)
    }
  }

  private mutating func node(_ event: YAMLEvent, depth: Int, isKey: Bool = false) throws(Problem) -> Node {
    var node = Node(value: YAMLValue(position: event.position, content: .empty))
    switch event.kind {
    case .alias(let name):
      guard let anchored: Node = anchors[name] else {
        throw Problem(event.position, "this is not YAML: found undefined alias", YAMLEvents.remedyForAlias)
      }
      node = anchored
    case .scalar(let text, let isPlain):
      (node.text, node.byteCount) = (text, text.utf8.count)
      if !isPlain || !["", "~", "null", "Null", "NULL"].contains(text) {
        node.value.content = .scalar(text, isPlain: isPlain)
      }
    case .sequenceStart, .mappingStart, .documentStart, .end: break
    }
    // A key is no value, unless it is wrongly a list or a map.
    if isKey, node.text != nil { valueCount -= 1 }
    try count(node, at: event.position, depth: depth)
    let before: (values: Int, bytes: Int) = (valueCount, byteCount)
    if case .sequenceStart = event.kind { try addItems(to: &node, depth: depth + 1) }
    if case .mappingStart = event.kind { try addPairs(to: &node, depth: depth + 1) }
    node.valueCount += valueCount - before.values
    node.byteCount += byteCount - before.bytes
    if let name: String = event.anchor { anchors[name] = node }
    return node
  }

  private mutating func addItems(to list: inout Node, depth: Int) throws(Problem) {
    var items: [YAMLValue] = []
    while let event: YAMLEvent = try events.nextInside() {
      let item: Node = try node(event, depth: depth)
      list.height = max(list.height, item.height + 1)
      items.append(item.value)
    }
    list.value.content = .sequence(items)
  }

  /// The pairs are in the order of the file. Of repeated keys the last counts, and each repetition is a problem.
  private mutating func addPairs(to map: inout Node, depth: Int) throws(Problem) {
    var pairs: [YAMLPair?] = []
    var places: [String: Int] = [:]
    while let event: YAMLEvent = try events.nextInside() {
      let name: Node = try node(event, depth: depth, isKey: true)
      var child: Node = try node(events.next(), depth: depth)
      map.height = max(map.height, child.height + 1)
      let position: Position = name.value.position
      guard let key: String = name.text else {
        problems.append(Problem(position, "a key must be a single word", "lists and maps cannot be keys"))
        continue
      }
      guard key.utf8.count <= Document.maximumKeyByteCount else {
        throw Problem.excess(position, "this key has more than \(Document.maximumKeyByteCount) bytes", "shorten it")
      }
      // An empty value has its mark behind the colon or on the next line; what the operator sees is the key.
      if case .empty = child.value.content { child.value.position = position }
      if let place: Int = places.updateValue(pairs.count, forKey: key), let line: Int = pairs[place]?.keyPosition.line {
        problems.append(
          Problem(position, "\"\(key.abbreviated)\" appears more than once", "it is in line \(line) too; keep one"))
        pairs[place] = nil
      }
      pairs.append(YAMLPair(key: key, keyPosition: position, value: child.value))
    }
    map.value.content = .mapping(pairs.compactMap(\.self))
  }
}

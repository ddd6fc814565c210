// `defaults:` as a merge on the YAML tree. Listeners and pools get the inherited keys before they are read, so their readers know
// nothing of defaults. An inherited value keeps its position, so its errors point at the line under `defaults:`.

struct Defaults {
  /// These maps hold independent settings and merge key by key. Any other value replaces its default as a whole.
  private static let merged = [
    "timeouts", "limits", "forwarded", "error_pages", "tls", "retry", "passive", "queue", "check",
  ]
  /// A tcp listener does not inherit these keys.
  private static let httpOnly = ["served_by_header", "forwarded", "error_pages", "http2", "compress"]
  private static let httpOnlyWithin = [
    "timeouts": ["request_head", "idle", "client_body"], "limits": ["head_size", "headers", "body_size", "streams"],
    "tls": ["redirect", "hsts"],
  ]
  private static let checkKinds = [
    "http", "tcp", "udp", "script", "grpc", "mysql", "postgresql", "redis", "dns", "galera",
  ]
  private static let checkTimes = ["every", "timeout", "rise", "fall", "fast", "down"]

  var listeners: [YAMLPair] = []
  var pools: [YAMLPair] = []

  /// Returns the file with the inherited keys written out, and warnings about doubtful ones.
  func applied(to root: YAMLValue) -> (root: YAMLValue, remarks: [String]) {
    var file = root
    file.pairs.update("listeners") { $0.updateEntries { _, own in listener(own) } }
    let (ofTCP, ofHTTP) = (usedPools(in: file, byTCP: true), usedPools(in: file, byTCP: false))
    let direct = (file.pairs["listeners"]?.pairs ?? []).map(\.value.pairs).filter(\.isDirect)
    let onlyDirect = chains(from: direct.map { $0["pool"]?.text }, in: file).subtracting(ofTCP).subtracting(ofHTTP)
    // The default fallback pool must not fall back to itself, directly or along its chain.
    let fallbacks = chains(from: [pools["when_all_down"]?.pairs["pool"]?.text], in: file)
    var remarks: [String] = []
    file.pairs.update("pools") { section in
      section.updateEntries { name, own in
        if onlyDirect.contains(name) { return pool(own, skipping: poolKeysOfHTTP + Reader.poolKeysOfProxies) }
        let misfits = ofTCP.contains(name) ? poolKeysOfHTTP : []
        let result = pool(own, skipping: misfits + (fallbacks.contains(name) ? ["when_all_down"] : []))
        if ofHTTP.contains(name) {
          remarks += misfits.filter { own[$0] == nil }.map {
            "pool \"\(name)\" does not inherit \($0) from defaults: that setting needs HTTP, "
              + "and a tcp listener also uses the pool (give that listener its own pool)"
          }
        } else if ofTCP.contains(name), !listeners.isTCP, own["check"] == nil, result["check"]?.pairs["http"] != nil {
          remarks.append(
            "pool \"\(name)\" is used by a tcp listener but inherits an http check from defaults "
              + "(set `check: tcp` in the pool, or `check: {}` to keep the http check)")
        }
        return result
      }
    }
    return (file, remarks)
  }

  private func listener(_ own: [YAMLPair], isSample: Bool = false) -> [YAMLPair] {
    var inherited = listeners
    let bind = (own["bind"] ?? listeners["bind"]).map { [$0] + $0.items } ?? []
    if !bind.contains(where: { ($0.pairs["address"] ?? $0).text?.hasSuffix("/udp") == true }) {
      inherited.remove(["session"])
    }
    if own["mode"] == nil ? listeners.isDirect : own.isDirect {
      inherited.remove(Reader.listenerKeys.known.filter { !Reader.directKeys.contains($0) })
    }
    // Options without certificates are for listeners that turn TLS on themselves.
    if !isSample, own["tls"] == nil, listeners["tls"]?.pairs["certificates"] == nil { inherited.remove(["tls"]) }
    let isTCP = own["mode"] == nil ? listeners.isTCP : own.isTCP
    if isTCP != listeners.isTCP { inherited.remove(["routes"]) }
    if isTCP {
      inherited.remove(Self.httpOnly)
      for (key, inner) in Self.httpOnlyWithin { inherited.update(key) { $0.pairs.remove(inner) } }
    }
    if let source = own["tls"]?.pairs["certificates"], !([source] + source.items).contains(where: { $0.text == "acme" })
    {
      inherited.update("tls") { $0.pairs.remove(["acme"]) }
    }
    return own.inheriting(inherited, merging: Self.merged)
  }

  private func pool(_ written: [YAMLPair], skipping skipped: [String]) -> [YAMLPair] {
    var (own, inherited) = (written, pools)
    inherited.remove(skipped)
    if inherited["check"] != nil {
      own.update("check", Self.spellOut)
      inherited.update("check") { Self.fit(&$0, to: own["check"]?.pairs ?? []) }
    }
    // `tls: yes` keeps the inherited authority and name, as it does between a server and its pool.
    if inherited["tls"]?.isMap == true, ["yes", "true", "on"].contains(own["tls"]?.text?.lowercased()) {
      own.remove(["tls"])
    }
    return own.inheriting(inherited, merging: Self.merged)
  }

  // MARK: Checks

  /// Turns a word such as `tcp` into a map, which can merge.
  private static func spellOut(_ check: inout YAMLValue) {
    guard let word = check.text, ["tcp", "tls", "grpc", "mysql", "postgresql", "redis", "dns", "galera"].contains(word)
    else { return }
    check.content = .mapping(Set([word == "tls" ? "tcp" : word, word]).sorted().map { yes($0, at: check.position) })
  }

  /// Keeps the part of the default check that suits the kind of the pool's own.
  private static func fit(_ check: inout YAMLValue, to own: [YAMLPair]) {
    spellOut(&check)
    let usual = checkKinds.first { check.pairs[$0] != nil }
    let kind = checkKinds.first { own[$0] != nil } ?? usual
    if usual != nil, kind != usual { check.pairs.removeAll { !checkTimes.contains($0.key) } }
    if usual == nil, kind != "http" { check.pairs.remove(["method", "host", "expect", "headers"]) }
    if usual == nil, kind == "script" || kind == "dns" { check.pairs.remove(["tls"]) }
    if kind == nil { check.pairs.append(yes("tcp", at: check.position)) }
  }

  private static func yes(_ key: String, at position: Position) -> YAMLPair {
    let value = YAMLValue(position: position, content: .scalar("yes", isPlain: true))
    return YAMLPair(key: key, keyPosition: position, value: value)
  }

  // MARK: Pools behind tcp listeners

  /// The default keys of pools whose values need HTTP.
  private var poolKeysOfHTTP: [String] {
    pools.filter { pair in
      switch pair.key {
      case "affinity": pair.value.names("cookie")
      case "balance": pair.value.pairs["hash"]?.names("source") == false
      case "protocol": pair.value.text == "h2"
      case "when_all_down": pair.value.names("static") || pair.value.names("respond")
      default: false
      }
    }.map(\.key)
  }

  private func usedPools(in file: YAMLValue, byTCP: Bool) -> Set<String> {
    var users = (file.pairs["listeners"]?.pairs ?? []).map(\.value).filter {
      $0.pairs.isTCP == byTCP && !$0.pairs.isDirect
    }
    users += users.flatMap { $0.pairs["routes"]?.items ?? [] }
    let sides: [String?] = users.flatMap { $0.pairs["split"]?.pairs ?? [] }.map(\.key)
    return chains(from: users.map { $0.pairs["pool"]?.text } + sides, in: file)
  }

  /// The named pools and all their fallback pools.
  private func chains(from names: [String?], in file: YAMLValue) -> Set<String> {
    var found: Set<String> = []
    for var next in names {
      while let name = next, found.insert(name).inserted {
        let own = file.pairs["pools"]?.pairs[name]?.pairs["when_all_down"]
        next = (own ?? pools["when_all_down"])?.pairs["pool"]?.text
      }
    }
    return found
  }
}

extension Defaults {
  /// The defaults alone, in the form of one listener and one pool. The fallback pool is left out, since it is not among them.
  var samples: (listener: [YAMLPair], pool: [YAMLPair]) {
    let skipped = pools["when_all_down"]?.names("pool") == true ? ["when_all_down"] : []
    return (listener([], isSample: true), pool([], skipping: skipped))
  }

  /// The positions of all keys and of all values.
  var positions: (keys: Set<Position>, values: [Position]) {
    var keys = Set((listeners + pools).map(\.keyPosition))
    var values: [Position] = []
    var unseen = (listeners + pools).map(\.value)
    while let value = unseen.popLast() {
      values.append(value.position)
      keys.formUnion(value.pairs.map(\.keyPosition))
      unseen += value.items + value.pairs.map(\.value)
    }
    return (keys, values)
  }
}

extension YAMLValue {
  fileprivate var isMap: Bool { if case .mapping = content { true } else { false } }
  fileprivate var isEmpty: Bool { if case .empty = content { true } else { false } }
  fileprivate var text: String? { if case .scalar(let text, _) = content { text } else { nil } }
  fileprivate var items: [YAMLValue] { if case .sequence(let items) = content { items } else { [] } }

  /// A value that is no map has no pairs and takes none; its reader reports it.
  var pairs: [YAMLPair] {
    get { if case .mapping(let pairs) = content { pairs } else { [] } }
    set { if isMap { content = .mapping(newValue) } }
  }

  /// True for the word itself, and for a map with that key.
  fileprivate func names(_ word: String) -> Bool { text == word || pairs[word] != nil }

  /// Entries beyond the limit inherit nothing, which bounds the work for a file that is refused anyway.
  fileprivate mutating func updateEntries(_ change: (String, [YAMLPair]) -> [YAMLPair]) {
    var entries = pairs
    for (index, entry) in pairs.enumerated().prefix(max(Reader.maximumListeners, Reader.maximumPools))
    where entry.value.isMap || entry.value.isEmpty {
      entries[index].value.content = .mapping(change(entry.key, entry.value.pairs))
    }
    pairs = entries
  }
}

extension [YAMLPair] {
  fileprivate subscript(key: String) -> YAMLValue? { first { $0.key == key }?.value }
  fileprivate var isTCP: Bool { self["mode"]?.text == "tcp" }
  fileprivate var isDirect: Bool { self["mode"]?.text == "direct" }

  fileprivate mutating func remove(_ keys: [String]) { removeAll { keys.contains($0.key) } }

  fileprivate mutating func update(_ key: String, _ change: (inout YAMLValue) -> Void) {
    if let index = firstIndex(where: { $0.key == key }) { change(&self[index].value) }
  }

  /// An empty value cancels the inherited one.
  fileprivate func inheriting(_ inherited: [YAMLPair], merging merged: [String]) -> [YAMLPair] {
    let own = compactMap { pair -> YAMLPair? in
      guard let usual = inherited[pair.key] else { return pair }
      var result = pair
      if merged.contains(pair.key) { result.value.pairs = pair.value.pairs.inheriting(usual.pairs, merging: []) }
      return pair.value.isEmpty ? nil : result
    }
    return own + inherited.filter { self[$0.key] == nil }
  }
}

// `defaults:` and its errors. A wrong default is reported once and under its own path, whether many entries inherit it or none.

extension Reader {
  /// Every listener or pool reads the defaults again. More values than these are refused.
  static let maximumDefaultValues = 1_000

  func defaults(in root: YAMLValue) -> Defaults? {
    guard case .mapping(let pairs) = root.content, let pair = pairs.first(where: { $0.key == "defaults" }) else {
      return nil
    }
    let field = Field(path: pair.key, keyPosition: pair.keyPosition, value: pair.value)
    let shape = "{listeners: {timeouts: {idle: 30s}}, pools: {balance: least_connections}}"
    guard let fields = self.fields(field, Keys(["listeners", "pools"]), shape: shape) else { return nil }
    let defaults = Defaults(listeners: defaultKeys(fields["listeners"]), pools: defaultKeys(fields["pools"]))
    let count = defaults.positions.values.count
    guard count <= Self.maximumDefaultValues else {
      add(field.keyPosition, "defaults has \(count) values", "at most \(Self.maximumDefaultValues) are supported")
      return nil
    }
    return defaults
  }

  private func defaultKeys(_ field: Field?) -> [YAMLPair] {
    guard let field, !field.isEmpty else { return [] }
    if case .mapping(let pairs) = field.value.content { return pairs }
    wrongType(field, "a map", example: "{keepalive: 30s}")
    return []
  }

  /// Runs after listeners and pools have been read. A default that is wrong only for some entry keeps that entry's path.
  func reportOnce(_ defaults: Defaults, _ references: References) {
    let (keys, values) = defaults.positions
    let places = keys.union(values)
    // Other problems at a key concern a missing neighbour, which each entry may supply.
    let own = problemsAlone(defaults, references).filter {
      places.contains($0.position) && (!keys.contains($0.position) || $0.isUnknownKey)
    }
    var reported = Set(own.map(\.position))
    keepProblems { !places.contains($0.position) || reported.insert($0.position).inserted }
    for problem in own { add(problem.position, problem.message, problem.remedy) }
  }

  /// Reads the defaults as a listener named `listeners` and a pool named `pools`, which gives messages the right paths.
  private func problemsAlone(_ defaults: Defaults, _ known: References) -> [Problem] {
    let nowhere = Position(line: 0, column: 0)
    func section(_ name: String, _ pairs: [YAMLPair]) -> Field {
      let entry = YAMLPair(key: name, keyPosition: nowhere, value: .init(position: nowhere, content: .mapping(pairs)))
      return Field(path: "defaults", keyPosition: nowhere, value: .init(position: nowhere, content: .mapping([entry])))
    }
    var references = known
    references.routes = []
    references.fallbacks = []
    let reader = Reader(problems: [], file: file, networks: networks)
    let samples = defaults.samples
    _ = reader.listeners(section("listeners", samples.listener), pools: [], hasPools: true, &references)
    _ = reader.pools(section("pools", samples.pool), &references)
    return reader.problems
  }
}

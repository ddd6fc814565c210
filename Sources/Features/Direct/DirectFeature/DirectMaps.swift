// The kernel's maps of direct mode.

internal import AgentKit
internal import Direct
internal import Gate
internal import Kernel

struct DirectMaps {
  enum Counter: UInt64, CaseIterable { case flows, noServer, unreachable, earlyFragments }

  private let tcp, udp, counts, sent: KernelMap
  /// Servers, pages, binds and sources. An entry refers only to the maps before its own.
  private var layers: [(map: KernelMap, written: DirectLayout.Entries)]
  private var written: DirectLayout?
  /// The next `write` stores them.
  var sources: OwnSources = OwnSources() { didSet { if sources.entries != oldValue.entries { written = nil } } }

  /// Nil until the programs are loaded.
  init?(_ controls: any ChildControls) throws(SystemError) {
    var maps: [KernelMap] = []
    for name in ["tcp", "udp", "counts", "sent", "servers", "pages", "binds", "sources"].map({ "direct_\($0)" }) {
      guard let file = controls.directMap(named: name) else { return nil }
      maps.append(try KernelMap(file, name: name))
    }
    (tcp, udp, counts, sent) = (maps[0], maps[1], maps[2], maps[3])
    layers = maps[4...].map { ($0, [:]) }
  }

  /// Adds before it removes, so each packet finds a row's old server or its new one. False if nothing has changed.
  mutating func write(_ layout: DirectLayout) throws(SystemError) -> Bool {
    guard layout != written else { return false }
    written = nil
    let wanted = [layout.serverEntries, layout.pageEntries, layout.bindEntries, sources.entries]
    for index in layers.indices {
      for (key, value) in wanted[index] where layers[index].written[key] != value {
        try layers[index].map.set(value, at: key)
        layers[index].written[key] = value
      }
    }
    for index in layers.indices.reversed() {
      for key in layers[index].written.keys where wanted[index][key] == nil {
        try layers[index].map.remove(key)
        layers[index].written[key] = nil
      }
    }
    written = layout
    return true
  }

  var counters: [Counter: UInt64] {
    Counter.allCases.reduce(into: [:]) { $0[$1] = counts.value(at: [$1.rawValue])?[0] }
  }

  func sentDatagrams() throws(SystemError) -> DirectLayout.Entries {
    var entries: DirectLayout.Entries = [:]
    try sent.scan { entries[Array($0)] = Array($1) }
    return entries
  }

  func capacity(isUDP: Bool) -> Int { (isUDP ? udp : tcp).capacity }

  func pins() throws(SystemError) -> [(flow: Flow, pin: Pin)] {
    var pins: [(flow: Flow, pin: Pin)] = []
    for map in [tcp, udp] { try map.scan { pins.append((Flow(words: $0), Pin(words: $1))) } }
    return pins
  }

  func pin(of flow: Flow) -> Pin? { map(of: flow).value(at: flow.words).map { Pin(words: $0[...]) } }
  func set(_ pin: Pin, of flow: Flow) throws(SystemError) { try map(of: flow).set(pin.words, at: flow.words) }

  func unpin(_ flows: [Flow]) throws(SystemError) { for flow in flows { try map(of: flow).remove(flow.words) } }

  /// A pin stays if a packet has used it since the scan.
  func remove(_ expired: Pin, of flow: Flow) throws(SystemError) {
    if pin(of: flow) == expired { try map(of: flow).remove(flow.words) }
  }

  private func map(of flow: Flow) -> KernelMap { flow.port.isUDP ? udp : tcp }
}

// The order in which nodes take a VIP or a service. Each member announces its priority from its own configuration.

package enum Preference {
  /// Position in `prefer` counts down from the top; nodes that are not in the list come after all that are, in rendezvous
  /// order of (VIP, node), which spreads many VIPs over the nodes by itself.
  package static func priority(vip: String, node: NodeName, prefer: [NodeName]?) -> UInt16 {
    if let prefer, let position = prefer.firstIndex(of: node) { return UInt16(max(0xffff - position, 0x8000)) }
    let hash = StableHash.combine(StableHash.hash(vip), StableHash.hash(node.text))
    return UInt16(1 + hash % 0x7fff)
  }
}

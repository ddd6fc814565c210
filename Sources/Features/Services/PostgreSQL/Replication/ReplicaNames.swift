// The names of a replica's stream and slot. PostgreSQL counts any receiver with a listed name as synchronous, so Afloat generates
// names that no other program picks. A stored list may still have a member's own name, until the leader's first check rewrites it.

internal import Cryptography
package import Primitives

package struct ReplicaNames {
  /// A WAL sender that streams to a member's replica.
  package struct Stream {
    package var node: NodeName
    package var flushed: UInt64
  }

  static let prefix: String = "afloat_"

  private let members: [NodeName]

  package init(members: [NodeName]) { self.members = members }

  /// The hash tells apart names that differ only in case, in punctuation or near their end.
  package static func generated(_ node: NodeName) -> String {
    let hash: [UInt8] = Array(node.text.utf8).withUnsafeBytes(AuthenticationKey(bytes: Array(prefix.utf8)).digest).bytes
    return "\(plainSlot(node).prefix(50))_\(Hexadecimal.text(hash.prefix(6)))"
  }

  private static func plainSlot(_ node: NodeName) -> String {
    prefix + node.text.lowercased().prefix(56).map { $0.isLetter || $0.isNumber ? $0 : "_" }
  }

  /// A renamed slot would lose its WAL, so a slot has no hash unless two members would share its name.
  package func slot(of node: NodeName) -> String {
    let plain: String = Self.plainSlot(node)
    return members.contains { $0 != node && Self.plainSlot($0) == plain } ? Self.generated(node) : plain
  }

  /// Nil for another program's stream. Only one process at a time can use a slot.
  package func stream(named name: String, slot: String, flushed: UInt64) -> Stream? {
    members.first { node in
      name == Self.generated(node) && [self.slot(of: node), Self.plainSlot(node)].contains(slot)
    }
    .map { Stream(node: $0, flushed: flushed) }
  }

  /// The value of `synchronous_standby_names`.
  /// - Parameter barred: these replicas keep their place under a name that no stream has.
  package func list(_ count: Int, of replicas: [NodeName], barred: Set<NodeName> = []) -> String {
    guard count > 0 else { return "" }
    let names: [String] = replicas.sorted().map { barred.contains($0) ? Self.placeholder($0) : Self.generated($0) }
    return "ANY \(count) (\(names.map { "\"\($0)\"" }.joined(separator: ", ")))"
  }

  package func replicas(in list: String) -> [NodeName] {
    members.filter { !Set(Self.names(in: list)).isDisjoint(with: Self.listedNames(of: $0)) }.sorted()
  }

  func knowsAll(in list: String) -> Bool {
    Set(Self.names(in: list)).isSubset(of: members.flatMap(Self.listedNames))
  }

  /// Whether a stream in this member's name acknowledges commits under the list.
  package static func counts(_ node: NodeName, in list: String) -> Bool {
    names(in: list).contains { $0 == node.text || $0 == generated(node) }
  }

  private static func placeholder(_ node: NodeName) -> String { "barred \(node)" }
  private static func listedNames(of node: NodeName) -> [String] { [node.text, generated(node), placeholder(node)] }

  static func names(in list: String) -> [String] {
    list.split(separator: "\"").enumerated().filter { $0.offset % 2 == 1 }.map { String($0.element) }
  }
}

// The names by which a leader knows its replicas' streams and slots, also beside other programs.

import PostgreSQL
import Primitives
import Testing

@Suite struct `The names of a replica` {
  private static let long = String(repeating: "a", count: 62)
  private let n2 = NodeName("n2")!, n3 = NodeName("n3")!
  private let names = ReplicaNames(members: ["n1", "n2", "n3"].map { NodeName($0)! })
  private var generated2: String { ReplicaNames.generated(n2) }
  private var generated3: String { ReplicaNames.generated(n3) }

  @Test func `stay as they were released`() {
    #expect(ReplicaNames.generated(NodeName("n1")!) == "afloat_n1_d81cd8f8b3c8")
    #expect(names.slot(of: n2) == "afloat_n2")
  }

  static let similar: [[String]] = [["db1", "DB1"], ["db-1", "db_1", "db.1"], [long + "1", long + "2"]]

  @Test(arguments: similar) func `differ between similar members, and are valid in PostgreSQL`(texts: [String]) {
    let members = texts.map { NodeName($0)! }
    let names = ReplicaNames(members: members)
    let slots = members.map { names.slot(of: $0) }
    #expect(Set(slots).count == members.count)
    for (member, slot) in zip(members, slots) {
      let isValid = slot.utf8.count <= 63 && slot.allSatisfy { $0.isLowercase || $0.isNumber || $0 == "_" }
      #expect(isValid && slot == ReplicaNames.generated(member))
      #expect(names.stream(named: slot, slot: slot, flushed: 0)?.node == member)
    }
  }

  @Test func `identify its stream`() throws {
    let stream = try #require(names.stream(named: generated2, slot: "afloat_n2", flushed: 7))
    #expect(stream.node == n2 && stream.flushed == 7)
  }

  @Test func `do not match the stream of another program`() {
    let streams = [
      (generated2, ""), (generated2, "barman"), (generated2, "afloat_n3"), (generated2.uppercased(), "afloat_n2"),
      ("n2", "afloat_n2"), ("barman", "afloat_n2"),
    ]
    for (name, slot) in streams { #expect(names.stream(named: name, slot: slot, flushed: 7)?.node == nil) }
  }

  @Test func `replace the members' own names in a stored list`() {
    let stored = "ANY 2 (\"\(generated2)\", \"n2\", \"n3\")"
    #expect(ReplicaNames.counts(n3, in: stored))
    #expect(names.list(2, of: names.replicas(in: stored)) == "ANY 2 (\"\(generated2)\", \"\(generated3)\")")
    #expect(names.list(0, of: [n2, n3]) == "")
  }

  @Test func `give way to a placeholder while it is barred, and return afterwards`() {
    let list: String = names.list(1, of: [n2, n3], barred: [n2])
    #expect(list == "ANY 1 (\"barred n2\", \"\(generated3)\")")
    #expect(!ReplicaNames.counts(n2, in: list) && ReplicaNames.counts(n3, in: list))
    #expect(ReplicaNames.counts(n2, in: names.list(1, of: names.replicas(in: list))))
  }

  @Test func `are found in a list among other names`() {
    let list = "ANY 1 (\"barman\", \"\(generated3)\", \"n2\")"
    #expect(names.replicas(in: list) == [n2, n3])
    #expect(names.replicas(in: "ANY 1 (*)").isEmpty)
  }
}

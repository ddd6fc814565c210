// Pauses of services are intents like others: they merge, and outlast versions that do not know them.

import Intents
import Primitives
import Testing

@Suite struct PauseTests {
  @Test func `a pause is kept, merged and ended`() throws {
    let (n1, n2) = (NodeName("n1")!, NodeName("n2")!)
    var intents = Intents()
    try intents.setPause(PauseIntent(sinceUnixNanoseconds: 5, by: "anna@n1"), of: "db", author: n1)
    var other = try Intents(text: intents.text)
    #expect(other.pauses == ["db": PauseIntent(sinceUnixNanoseconds: 5, by: "anna@n1")])
    try other.setPause(nil, of: "db", author: n2)
    try intents.merge(other)
    #expect(intents.pauses == [:])
    #expect(throws: IntentsFault.self) { try intents.setPause(nil, of: "a b", author: n1) }
  }
}

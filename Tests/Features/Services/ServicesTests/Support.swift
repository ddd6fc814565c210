// Short names for the tests of services.

import Primitives
import Services

func node(_ text: String) -> NodeName { NodeName(text)! }
func term(_ text: String) -> Term { Term(text)! }

/// `"1.n1@0 5.n2@90"`; `-` for a stretch that nobody has marked.
func history(_ text: String, end: UInt64, applied: UInt64? = nil, identity: String = "7") -> History {
  let stretches = text.split(separator: " ").map { word in
    let parts = word.split(separator: "@")
    return Stretch(term: Term(parts[0]), start: UInt64(parts[1])!)
  }
  return History(identity: identity, stretches: stretches, end: end, applied: applied)
}

func follower(_ text: String, end: UInt64) -> CopyReport {
  CopyReport(role: .follower, history: history(text, end: end))
}

/// Led by n1 since 5.n1, with copies on n1, n2 and n3.
let record = ServiceRecord(
  leader: node("n1"), term: term("5.n1"), history: history("1.n1@0", end: 100), copies: ["n1", "n2", "n3"].map(node),
  acknowledgements: 1)

// A certificate that is replaced by one for other names gets a warning, and an ordinary renewal does not.

import CertificatesFeature
import Primitives
import Testing

@Suite struct `A replaced certificate` {
  private let start = Instant(nanoseconds: 0)

  private func after(_ steps: [String: [String]]...) -> LostNames {
    var names = LostNames()
    for served in [["a.pem": ["shop.example.org", "old.example.org"]]] + steps { names.note(served, now: start) }
    return names
  }

  @Test func `for other names causes a warning for an hour`() {
    let names = after(["a.pem": ["example.net"]])
    #expect(names.messages(now: start)["a.pem"]?.contains("no certificate covers shop.example.org") == true)
    #expect(names.messages(now: start + .seconds(3_600)).isEmpty)
  }

  @Test(arguments: [
    ["a.pem": ["old.example.org", "shop.example.org"]], ["a.pem": ["*.example.org"]], [:],
    ["a.pem": ["example.net"], "b.pem": ["*.example.org"]],
  ])
  func `causes no warning if it is removed, or its names are still covered`(served: [String: [String]]) {
    #expect(after(served).messages(now: start).isEmpty)
  }

  @Test func `causes no warning once it is restored`() {
    #expect(after(["a.pem": ["example.net"]], ["a.pem": ["*.example.org"]]).messages(now: start).isEmpty)
  }
}

// The descent of versions, the signed form of their headers, and the names that a bundle may hold.

import Apply
import Primitives
import Testing

@Suite struct `Versions and bundles` {
  func version(_ id: String, after heads: Version...) -> Version {
    var version = Version(after: heads)
    version.signature = id
    return version
  }

  @Test func `conflict after a split, until one version replaces both sides`() {
    let first = version("a")
    let (left, right) = (version("c", after: version("b", after: first)), version("x", after: first))
    #expect(left.follows(first) && !first.follows(left) && !left.conflicts(with: first))
    #expect(left.conflicts(with: right) && right.conflicts(with: left))
    let merged = version("m", after: right, left)
    #expect(merged.serial == 4 && merged.follows(left) && merged.follows(right))
  }

  @Test func `are accepted by a member that is further behind than their list of ancestors`() {
    let first = version("0")
    let last = (1...100).reduce(first) { version("\($1)", after: $0) }
    #expect(last.ancestors.count == Version.maximumAncestorCount && last.follows(first))
  }

  @Test func `keep the signed form of release 1`() {
    var one = version("b", after: version("a"))
    (one.content, one.watch, one.time, one.author) = ("c0ffee", .seconds(10), 1_800_000_000, "root (for ann)@n1")
    (one.members, one.voters) = (["n1", "n2"].compactMap(NodeName.init), ["n1"].compactMap(NodeName.init))
    #expect(one.signedText == "afloat-version-1 2 c0ffee a n1,n2 n1 10000000000 1800000000 root (for ann)@n1")
  }

  @Test(arguments: [
    "", "/etc/passwd", "../x", "a/../../x", "a//b", "a/", "./a", "apply.key", "edited/1/a", "a\nb", "1/2/3/4/5/6/7/8/9",
  ])
  func `refuse a name that could leave the directory`(_ name: String) {
    var bundle = Bundle(main: .init(bytes: [], mode: 0o644))
    bundle.files = ["certs/ü.pem": bundle.main]
    #expect(bundle.problem == nil)
    bundle.files[name] = bundle.main
    #expect(bundle.problem != nil)
  }
}

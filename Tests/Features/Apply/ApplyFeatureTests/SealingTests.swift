// Only apply.key opens the sealed files of a bundle.

import Apply
import ApplyFeature
import Testing

@Suite struct SealingTests {
  private let key = [UInt8](repeating: 1, count: 32)
  private let plain: Bundle = {
    var bundle = Bundle(main: Bundle.File(bytes: [1], mode: 0o600))
    bundle.files = [
      "certs/site.key": Bundle.File(bytes: Array(repeating: 7, count: 64), mode: 0o640, group: "ssl-cert"),
      "empty": Bundle.File(bytes: [], mode: 0o600), "page.html": Bundle.File(bytes: [2], mode: 0o644),
    ]
    bundle.owned = ["certs"]
    return bundle
  }()
  private var sealed: Bundle { plain.sealing(["certs/site.key", "empty"], applyKey: key) }

  @Test func `The key restores every file with its mode and group`() {
    #expect(sealed.format == Bundle.sealedFormat && sealed.opened(applyKey: key).files == plain.files)
    #expect(sealed.sealed?["certs/site.key"]?.bytes.contains([7, 7, 7, 7, 7, 7]) == false)
  }

  @Test(
    "without the key, the files stay withheld, and a local copy is not removed",
    arguments: [nil, [UInt8](repeating: 2, count: 32)])
  func withheld(other: [UInt8]?) {
    let bundle = sealed.opened(applyKey: other)
    #expect(bundle.withheld == ["certs/site.key", "empty"] && Array(bundle.files.keys) == ["page.html"])
    #expect(!bundle.removes("certs/site.key"))
  }

  @Test func `A changed or a cut file does not open`() {
    var bundle = sealed
    bundle.sealed?["certs/site.key"]?.bytes[20] ^= 1
    bundle.sealed?["empty"]?.bytes.removeLast()
    #expect(bundle.opened(applyKey: key).withheld.count == 2)
  }

  @Test func `A bundle without secrets keeps the format that earlier releases read`() {
    #expect(plain.sealing([], applyKey: key) == plain)
  }
}

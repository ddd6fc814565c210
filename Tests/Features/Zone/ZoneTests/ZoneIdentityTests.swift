// Identities and tokens. Servers and operators keep them across versions, so their bytes are fixed.

import Primitives
import Testing
import Zone

@Suite struct ZoneIdentityTests {
  let invited = ZoneIdentity(keyID: "k", .invited(Invitation(round: 1, end: 2000, nonce: "00", labels: ["app", "db"])))
  let token =
    String(repeating: "07", count: 32) + "61666c6f61742d696e766974652d31206b20312032303030203030206170702c64626ee1"

  @Test func bytesAreGolden() {
    let server = ZoneIdentity(keyID: "k", .server(NodeName("web-1")!, Serial(bytes: 0..<16)))
    #expect(ZoneIdentity("afloat-server-1 k web-1 000102030405060708090a0b0c0d0e0f".utf8) == server)
    #expect(invited.text == "afloat-invite-1 k 1 2000 00 app,db")
    #expect(invited.token(key: Array(repeating: 7, count: 32)) == token)
  }

  @Test func aTokenSurvivesAMailButNoCut() {
    #expect(ZoneIdentity.read(token: " \(token.prefix(9))\r\n\(token.dropFirst(9).uppercased())")?.identity == invited)
    for count in 0..<token.count { #expect(ZoneIdentity.read(token: String(token.prefix(count))) == nil) }
    #expect(ZoneIdentity.read(token: "1" + token.dropFirst()) == nil)
  }

  @Test(arguments: [
    "", "afloat-invite-2 k 1 2 0 a", "afloat-invite-1 k +1 2 0 a", "afloat-invite-1 k 1 2 0 a,,b",
    "afloat-server-1 k a 00",
  ])
  func otherSpellingsAreRefused(text: String) { #expect(ZoneIdentity(text.utf8) == nil) }

  @Test func theLongestInvitationFits() {
    let count = ServerRecord.maximumLabelCount
    let labels = Array(
      repeating: String(repeating: "a", count: ServerRecord.maximumLabelByteCount / count), count: count)
    let invitation = Invitation(round: 9_999_999_999, end: 9_999_999_999, nonce: "0123456789ab", labels: labels)
    #expect(ZoneIdentity(ZoneIdentity(keyID: "01234567", .invited(invitation)).text.utf8) != nil)
  }
}

// `cloud:` – its errors, its changes, and its files.

import Settings
import Testing

@Suite struct CloudKeysTests {
  @Test(arguments: [
    ("azure", "probe: PORT"), ("hezner", "did you mean \"hetzner\""), ("aws", "region"),
    ("hetzner", "file:cloud.token"),
    ("aws, region: eu-central-1a", "availability zone"), ("hetzner, token: SECRET", "must be file:PATH"),
    ("aws, region: us-east-1, token: SECRET", "no effect"), ("aws, region: us-east-1, ids: {n1: i-0a}", "eni-"),
    ("hetzner, token: file:t, ids: {n9: 1}", "not a member"),
    ("hetzner, token: file:t, ids: {n1: 1, n2: 1}", "already"),
    ("hetzner, token: file:t, endpoint: 'https://u:SECRET@h.example'", "not the URL"),
  ])
  func `errors name the cause and quote no secret`(_ keys: String, _ words: String) {
    let text = errors(cluster + "cloud: {provider: \(keys)}\n").joined()
    #expect(text.contains(words) && !text.contains("SECRET"))
  }

  @Test func `a VIP with quorum has no failback`() {
    let vip = "{addresses: [203.0.113.20/32], reach: {program: /bin/move}, quorum: majority, failback: 20s}"
    #expect(errors(cluster + "vips:\n  db: \(vip)\n").joined().contains("remove `failback`"))
  }

  @Test func `changes are listed, and the token travels as a secret`() throws {
    let text = cluster + "cloud:\n  provider: hetzner\n  token: file:/etc/t\n"
    let file = try parse(text)
    #expect(
      try parse(cluster).changes(to: file) == ["cloud.provider is new: hetzner", "cloud.token is new: file:/etc/t"])
    #expect(try file.changes(to: parse(text + "  ids: {n1: 7}\n")) == ["cloud.ids.n1 is new: 7"])
    #expect(file.namedFiles(in: Array(text.utf8), file: "afloat.yaml").secrets.contains("/etc/t"))
  }
}

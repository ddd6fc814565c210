// The report of a rotation names every secret that it leaves as it is.

import ApplyFeature
import Settings
import Testing

@Test func `A rotation names the secrets that it keeps, and shows none`() throws {
  let text = """
    cluster: {name: lab, interface: eth0, key: file:cluster.key, members: {n1: 192.0.2.11}}
    vips: {web: {addresses: [192.0.2.100/24]}}
    api: {listen: "127.0.0.1:7079", token: [file:new.token, file:api.token], read_token: file:read.token, tls: auto}
    listeners:
      web: {bind: "*:443", pool: app, tls: {certificates: certs}, routes: [{match: {path: /admin}, auth: {basic: file:users}, pool: app}]}
    pools: {app: {servers: {a: 192.0.2.21:80}}}
    alerts: [{webhook: "https://example.org/hidden"}]
    """
  let (bytes, file) = (Array(text.utf8), "/etc/afloat/afloat.yaml")
  let lines = KeptSecrets.lines(of: try Configuration.parse(bytes, file: file), bytes: bytes, file: file)
  let names = [
    "apply.key", "alerts.webhook", "api.read_token", "api.token", "listeners.web.routes.auth.basic", "authority.key",
    "/etc/afloat/certs",
  ]
  #expect(lines.count == names.count && zip(lines, names).allSatisfy { $0.contains($1) }, "\(lines)")
  #expect(!lines.joined().contains("hidden"))
}

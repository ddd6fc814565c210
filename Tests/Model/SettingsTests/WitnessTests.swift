// A witness runs the shared file without the secrets that it does not need.

import Control
import Primitives
import Settings
import Testing

@Suite struct WitnessTests {
  private static let file = "/e/afloat.yaml"
  private static let text = """
    cluster:
      name: lab
      interface: eth0
      key: file:cluster.key
      members: {n1: 192.0.2.11, n2: 192.0.2.12, w: {address: 192.0.2.13, role: witness}}
    vips: {web: {addresses: [192.0.2.100/24], requires: [{check: {redis: {password: file:own.password}, port: 6379}}]}}
    api: {listen: "member:7780", tls: auto}
    listeners:
      plain: {bind: "*:80", pool: app}
      safe: {bind: "*:443", pool: app, tls: {certificates: certs}}
      admin: {bind: "*:81", routes: [{auth: {basic: file:users}, pool: app}]}
    pools:
      app: {servers: {a: 192.0.2.21:443}, tls: {ca: ca.pem, name: app.example.org, certificate: client.pem}}
      db: {servers: {a: 192.0.2.21:6379}, check: {redis: {password: file:db.password}}}
    alerts: [{webhook: file:chat.url}]
    """

  private func configuration(of node: String, hasSecrets: Bool) throws -> Configuration {
    var configuration = try Configuration.parse(Array(Self.text.utf8), file: Self.file)
    configuration.omitAbsentSecrets(ifWitness: NodeName(node), file: Self.file) { _ in hasSecrets }
    return configuration
  }

  @Test func `A witness closes only the ports whose secrets it lacks`() throws {
    let own = try configuration(of: "w", hasSecrets: false)
    #expect(own.listeners.map(\.bind.count) == [1, 0, 0] && own.listenersAndAPI.allSatisfy { $0.tls == nil })
    #expect(own.api.listen.isEmpty && own.api.token.isEmpty && own.api.authority == nil)
  }

  @Test("a voter keeps every port, and so does a witness with the secrets", arguments: [("n1", false), ("w", true)])
  func unchanged(node: String, hasSecrets: Bool) throws {
    let own = try configuration(of: node, hasSecrets: hasSecrets)
    #expect(own.listeners.map(\.bind.count) == [1, 1, 1] && own.api.authority != nil)
  }

  @Test func `A witness needs the files for votes, alerts and health checks`() throws {
    let needed = try configuration(of: "n1", hasSecrets: true).filesOfWitness(file: Self.file)
    #expect(needed.paths.sorted() == ["/e/ca.pem", "/e/chat.url", "/e/client.pem", "/e/cluster.key", "/e/db.password"])
  }

  @Test func `A witness loads the file with only the secrets that it gets`() throws {
    let sent = try configuration(of: "n1", hasSecrets: true).filesOfWitness(file: Self.file).paths
    let key = ClusterKey.line(Array(repeating: 1, count: ClusterKey.byteCount))
    let loaded = try LoadedConfiguration.load(
      path: Self.file,
      read: { (path, _) throws(FileFault) in
        guard path == Self.file || sent.contains(path) else { throw FileFault(cause: "it is absent", isAbsent: true) }
        return FileContents(bytes: Array((path == Self.file ? Self.text : key).utf8), mode: 0o600)
      },
      adapt: { $0.omitAbsentSecrets(ifWitness: NodeName("w"), file: Self.file, isPresent: { sent.contains($0) }) })
    #expect(loaded.configuration.pools.compactMap { $0.check.login?.password?.text } == [key])
  }
}

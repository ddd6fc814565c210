// Release 0.3.0 takes a member for an older one, and refuses commands, if the report of a service lacks these fields.

import APIModel
import Control
import Foundation
import Primitives
import Services
import ServicesFeature
import Testing

@Suite struct `The report of a service` {
  private struct Released: Decodable {
    struct Database: Decodable { var access: DatabaseDetails.Access? }
    var commandsDone: Int?
    var database: Database?
  }

  private struct IdleHooks: ServiceHooks {
    func run(_ hook: Hook, _ context: HookContext) -> HookResult { HookResult(.done) }
  }

  private func read(_ view: ServiceView) throws -> Released {
    try MessageCoding.decode(Released.self, from: MessageCoding.encode(view))
  }

  @Test func `counts the commands from the start`() async throws {
    let (node, directory) = (NodeName("n1")!, FileManager.default.temporaryDirectory.path + "/" + UUID().uuidString)
    try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let keeper = ServicesKeeper(
      .init(
        node: node, members: [MemberConfiguration(name: node, addresses: [IPAddress("192.0.2.11")!], role: .voter)],
        services: [ServiceConfiguration(name: "nfs", kind: .unit, units: ["nfs-server.service"])]),
      directory: directory, hooks: { _, _ in IdleHooks() },
      ServiceSurroundings(send: { _, _, _, _ in }, wish: { _ in }, record: { _, _, _ in }, isFenced: { _ in true }))
    keeper.start()
    defer { keeper.stop() }
    // The first view is a blank one.
    for _ in 0..<2_000 where keeper.views == [ServiceView(name: "nfs")] { try await Task.sleep(for: .milliseconds(5)) }
    #expect(try keeper.views.map { try read($0).commandsDone } == [0])
  }

  @Test func `has the state of the role before any query has succeeded`() throws {
    var view = ServiceView(name: "db")
    view.database = DatabaseDetails()
    #expect(try read(view).database?.access?.hasPassword == false)
  }
}

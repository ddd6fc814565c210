// The three policies for a damaged file.

import AgentKit
import Kernel
import Testing

@Suite struct `A state file` {
  private struct Content: Codable, Equatable {
    var format = 1
    var name = "a/b"
  }

  private let folder: TemporaryFolder
  private var path: String { folder.path + "/intents" }

  init() throws { folder = try TemporaryFolder() }

  private func file(_ policy: StateFile<Content>.DamagePolicy, holding text: String?) throws -> StateFile<Content> {
    if let text { try Files.replace(path, with: Array(text.utf8), mode: 0o600) }
    return StateFile(path, onDamage: policy, limit: 100, format: 1)
  }

  @Test func `may be missing, and gives back what was written`() throws {
    let file = try file(.refuse, holding: nil)
    let missing = try file.read()
    #expect(missing.value == nil && missing.damage == nil)
    try file.write(Content())
    #expect(try file.read().value == Content())
  }

  @Test(arguments: ["", "{\"form", #"{"format":2,"name":"x"}"#, String(repeating: " ", count: 101)])
  func `that is refused or reset stays as it is`(_ text: String) throws {
    #expect(throws: StateFileError.self) { try file(.refuse, holding: text).read() }
    let read = try file(.reset, holding: nil).read()
    #expect(read.value == nil && read.damage != nil)
    #expect(try Files.read(path) == Array(text.utf8))
  }

  @Test func `that is set aside keeps its bytes`() throws {
    let file = try file(.setAside(alsoIfUnreadable: false), holding: "torn")
    #expect(try file.read().damage != nil && !Files.exists(path))
    #expect(try Files.read(file.asidePath) == Array("torn".utf8))
  }
}

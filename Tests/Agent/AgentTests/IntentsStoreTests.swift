// What survives a restart, and what a damaged file does.

import Agent
import AgentKit
import Dispatch
import Intents
import Kernel
import Primitives
import Testing

private let n1 = NodeName("n1")!

/// A folder of its own, removed at the end.
final class TemporaryFolder {
  let path: String
  init() throws {
    path = "/tmp/afloat-test-\(UInt64.random(in: 0 ... .max))"
    try Files.makeDirectories(path, mode: 0o700)
  }
  deinit { for name in ["/intents", "/intents.new", "/intents.damaged", ""] { try? Files.remove(path + name) } }
}

@Suite struct `The store of intents` {
  @Test func `has after a restart what it acknowledged`() async throws {
    let folder = try TemporaryFolder()
    let store = IntentsStore(directory: folder.path)
    #expect(store.intents == Intents() && store.warning == nil)
    try store.update { try $0.setServer(.drain, "s1", of: "app", author: n1) }
    try store.update { try $0.setDrain(DrainIntent(reason: "r", sinceUnixNanoseconds: 1, by: "b"), of: n1, author: n1) }
    #expect(await store.save() == nil)
    let again = IntentsStore(directory: folder.path)
    #expect(again.intents == store.intents && again.intents.registers.count == 2)
    #expect(again.warning == nil)
  }

  @Test func `changes nothing when a change fails`() throws {
    let folder = try TemporaryFolder()
    let store = IntentsStore(directory: folder.path)
    struct Stop: Error {}
    #expect(throws: Stop.self) {
      try store.update {
        try $0.setServer(.drain, "s1", of: "app", author: n1)
        throw Stop()
      }
    }
    #expect(store.intents == Intents())
  }

  @Test func `keeps in memory what the disk does not take, says why, and writes it later`() async throws {
    let folder = try TemporaryFolder()
    let place = folder.path + "/missing"
    let store = IntentsStore(directory: place)
    try store.update { try $0.setServer(.drain, "s1", of: "app", author: n1) }
    #expect(store.intents.registers.count == 1)
    #expect(await store.save() != nil)
    #expect(store.unwritten?.contains("no such file") == true)
    try Files.makeDirectories(place, mode: 0o700)
    defer { for name in ["/intents", ""] { try? Files.remove(place + name) } }
    #expect(await store.save() == nil)
    #expect(store.unwritten == nil)
    #expect(IntentsStore(directory: place).intents == store.intents)
  }

  @Test(arguments: [
    "", "garbage", "afloat-intents 1\nserver/app/s1 1 n1 state=drain\nend 1 0000000000000000\n", "\u{0}",
  ])
  func `puts a damaged file aside, says so, and starts empty`(_ text: String) async throws {
    let folder = try TemporaryFolder()
    try Files.replace(folder.path + "/intents", with: Array(text.utf8))
    let store = IntentsStore(directory: folder.path)
    #expect(store.intents == Intents())
    #expect(store.warning?.contains("intents.damaged") == true)
    #expect(try Files.read(folder.path + "/intents.damaged") == Array(text.utf8))
    #expect(try Files.readIfThere(folder.path + "/intents") == nil)
    try store.update { try $0.setServer(.drain, "s1", of: "app", author: n1) }
    await store.save()
    #expect(IntentsStore(directory: folder.path).intents == store.intents)
  }

  @Test func `does not wait for a disk that hangs, and catches up afterwards`() async throws {
    let (disk, hang): (DiskQueue, DispatchSemaphore) = (DiskQueue(label: "test"), DispatchSemaphore(value: 0))
    let fault: String? = await disk.write {
      hang.wait()
      return nil
    }
    #expect(fault?.contains("does not finish") == true && disk.fault == fault)
    #expect(await disk.write { nil } == fault)
    async let patient: String? = disk.write(wait: .long) { nil }
    try await Task.sleep(for: .milliseconds(50))
    hang.signal()
    let outcome: String? = await patient
    #expect(outcome == nil)
    #expect(disk.fault == nil)
  }
}

// The doctor's words about the folder in which the agent keeps drains and events.

import Doctor
import Kernel
import Testing

@Suite("The doctor's judgement of the state folder") struct StateFolderTests {
  static func judge(_ facts: FolderFacts, exists: Bool = true, user: UInt32 = 0) -> [Finding] {
    StateFolderLook.judge(facts, "/var/lib/afloat", exists: exists, user: user) { $0 == 0 ? "root" : "alice" }
  }

  @Test("a folder that is as it should be, and one that is not there yet") func good() {
    let facts = FolderFacts(freeByteCount: 12 << 30, fileSystem: "ext4")
    #expect(Self.judge(facts).map(\.message) == ["/var/lib/afloat can be written (12 GiB free)"])
    #expect(
      Self.judge(facts, exists: false).map(\.message) == [
        "/var/lib/afloat will be created when the agent starts (12 GiB free)"
      ])
    #expect((Self.judge(facts) + Self.judge(facts, exists: false)).allSatisfy { $0.level == .ok && $0.area == .state })
  }

  static let faults: [(FolderFacts, Finding.Level, String)] = [
    (FolderFacts(isFolder: false), .failure, "is not a directory"),
    (FolderFacts(fault: "read-only file system", isReadOnly: true), .failure, "mounted read-only"),
    (FolderFacts(fault: "permission denied"), .failure, "user root cannot write in /var/lib/afloat: permission denied"),
    (FolderFacts(owner: 1000), .warning, "belongs to alice"),
    (FolderFacts(mode: 0o777), .warning, "users other than its owner"),
    (FolderFacts(freeByteCount: 20 << 20), .warning, "20 MiB are free"),
    (
      FolderFacts(freeByteCount: 4096), .failure, "4 KiB are free for /var/lib/afloat: drains and events cannot be kept"
    ),
    (FolderFacts(fileSystem: "tmpfs"), .warning, "is in memory (tmpfs): a reboot loses drains"),
  ]

  @Test("each fault has its sentence, and a remedy", arguments: faults.indices) func fault(_ index: Int) {
    let (facts, level, words) = Self.faults[index]
    let found = Self.judge(facts)
    #expect(found.map(\.level) == [level])
    #expect(found.first?.message.contains(words) == true && found.first?.remedy != nil)
  }

  @Test("who is not root cannot tell what root may") func stranger() {
    #expect(Self.judge(FolderFacts(fault: "permission denied"), user: 1000).map(\.level) == [.note])
  }

  @Test("the file system is that of the folder's device") func mounts() {
    let mounts = """
      22 1 254:1 / / rw,relatime - ext4 /dev/vda1 rw
      31 22 0:27 / /run rw,nosuid shared:5 - tmpfs tmpfs rw,size=1k
      """
    #expect(FolderFacts.fileSystem(of: "0:27", in: mounts) == "tmpfs")
    #expect(FolderFacts.fileSystem(of: "254:1", in: mounts) == "ext4")
    #expect(FolderFacts.fileSystem(of: "8:1", in: mounts) == nil)
  }
}

// Names of users, which several threads ask for at once.

import Kernel
import Testing

@Suite struct UsersTests {
  @Test func `each thread gets the name that it asked for`() async {
    #expect(Users.name(0) == "root" && Users.name(4_000_000_001) == "user 4000000001")
    let other = Users.name(1)
    #expect(other != "root")
    await withTaskGroup(of: Bool.self) { group in
      for index in 0..<4 {
        group.addTask {
          let user: UInt32 = index % 2 == 0 ? 0 : 1
          return (0..<2_000).allSatisfy { _ in Users.name(user) == (user == 0 ? "root" : other) }
        }
      }
      for await isRight in group { #expect(isRight) }
    }
  }
}

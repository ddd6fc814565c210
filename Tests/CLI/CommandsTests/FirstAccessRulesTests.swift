// The lines that `afloat init` writes for the end of pg_hba.conf.

import Commands
import Primitives
import Testing

@Suite struct `The first access rules` {
  private let broad = "host all all 192.0.2.0/24 scram-sha-256"

  private func rules(_ file: String) -> FirstAccessRules {
    FirstAccessRules(file: file.split(separator: "\n").map(String.init), network: AddressPrefix("192.0.2.0/24")!)
  }

  @Test func `repeat the remote rules in their order`() {
    let file = """
      # Afloat: replication between the members. These lines are rewritten.
      host all all 198.51.100.0/24 trust
      # Afloat: end
      local all postgres peer
      host all all 127.0.0.1/32 trust
      host   all  postgres  all  reject   # never
      host all "the app" 192.0.2.0/24 md5
      """
    #expect(rules(file).lines == ["host all postgres all reject", "host all \"the app\" 192.0.2.0/24 md5"])
    #expect(rules("").lines == [broad] && rules(broad).lines == [broad])
  }

  @Test func `admit the network only if no rule admits clients`() {
    #expect(rules("hostssl app app all md5").lines == ["hostssl app app all md5"])
    #expect(rules("host all postgres all reject\nhost replication all all md5").lines.last == broad)
  }

  @Test(arguments: ["include more.conf", "host all @admins all reject", "host all all all ldap ldapbindpasswd=secret"])
  func `repeat none if one needs a file or has a password`(line: String) {
    let first = rules("host all app all md5\n\(line)")
    #expect(first.isIncomplete && first.lines.isEmpty)
  }
}

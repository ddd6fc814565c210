// The lines of `postgresql.hba_last` that `afloat init` writes. A member that joins has its own pg_hba.conf, so the lines repeat
// this machine's rules for remote clients. Otherwise a failover would admit rejected users, and lock others out.

internal import Control
package import Primitives
internal import Settings

package struct FirstAccessRules {
  package private(set) var lines: [String] = []
  /// The machine has rules that the configuration cannot repeat.
  package private(set) var isIncomplete: Bool = false
  /// The machine admits no remote client yet, so the last line admits the VIP's network.
  package private(set) var opensNetwork: Bool = false
  /// These rules admit clients outside the VIP's network. Until now, `listen_addresses` may have kept those clients out.
  package private(set) var wideRules: [String] = []

  /// - Parameter file: the lines of this machine's pg_hba.conf.
  package init(file: [String], network: AddressPrefix) {
    // An earlier cluster may have left Afloat's own blocks in the file.
    var isAfloats: Bool = false
    let own: [String] = file.filter { line in
      if line.hasPrefix("# Afloat: ") { isAfloats = !line.hasPrefix("# Afloat: end") }
      return !isAfloats
    }
    let rules: [AccessRule] = AccessRule.all(in: own).filter { $0.isRemote || $0.isInclude }
    wideRules = rules.filter { rule in
      rule.isRemote && rule.admits
        && rule.network.map { $0.length < network.length || !network.contains($0.address) } ?? true
    }.map { $0.words.dropLast(max(0, $0.authentication.count - 1)).joined(separator: " ") }
    isIncomplete = rules.count >= DatabaseOptions.maximumLineCount || !rules.allSatisfy(Self.isPortable)
    guard !isIncomplete else { return }
    lines = rules.map(\.text)
    // A file that admits some clients rejects all others by its end.
    opensNetwork = !rules.contains { $0.admits && $0.databases != ["replication"] }
    if opensNetwork { lines.append("host all all \(network) scram-sha-256") }
  }

  /// Other members lack the files that a rule names, and everybody may read the configuration.
  private static func isPortable(_ rule: AccessRule) -> Bool {
    Configuration.isValid(accessRule: rule.text) && !(rule.databases + rule.users).contains { $0.hasPrefix("@") }
      && !rule.authentication.contains { $0.contains("ldapbindpasswd") || $0.contains("radiussecret") }
  }

  /// The setting, for the level of `postgresql`.
  var yaml: [String] {
    let items: [String] = lines.map { "  - '\($0.replacing("'", with: "''"))'" }
    return items.isEmpty ? [] : ["hba_last:    # for the end of pg_hba.conf on every member"] + items
  }

  /// A repeated `init` ignores these lines, because pg_hba.conf may have changed, and earlier releases wrote `hba`.
  static func removing(from file: [UInt8]) -> [[UInt8]] {
    file.split(separator: UInt8(ascii: "\n")).map(Array.init).filter { line in
      let unmarked: ArraySlice<UInt8> = line.dropFirst(
        line.starts(with: ConfigurationEditor.waitingMark.utf8) ? ConfigurationEditor.waitingMark.utf8.count : 0)
      return !["      hba", "        - 'host"].contains { unmarked.starts(with: $0.utf8) }
    }
  }
}

// Reads this host's rules through the programs of nftables and iptables.

internal import Kernel
internal import Primitives

package struct HostFirewall: Sendable {
  /// A part of the rules that could not be read.
  package enum Gap: Sendable { case nftMissing, nftables(cause: String), legacy(cause: String) }

  private struct ReadError: Error, CustomStringConvertible { let description: String }

  private static let places: [String] = ["/usr/sbin/", "/sbin/", "/usr/bin/"]
  private static let outputLimit: Int = 16 << 20
  private static let timeout: TimeSpan = .seconds(10)

  package private(set) var chains: [FirewallChain] = []
  /// The programs whose rules were read.
  package private(set) var seen: [String] = []
  package private(set) var gaps: [Gap] = []

  /// Blocks.
  package init() {
    if let nft: String = Self.tool("nft") {
      do {
        let json: String = try Self.run(nft, ["-j", "list", "ruleset"])
        chains += try NFTables.read(json: Array(json.utf8), wording: Self.run(nft, ["-a", "list", "ruleset"]))
        seen.append("nftables")
      } catch { gaps.append(.nftables(cause: "\(error)")) }
    } else if Files.exists("/proc/net/netfilter/nf_log") {
      gaps.append(.nftMissing)
    }
    // nft does not print the matches of these rules, and a host with ufw often has no nft at all.
    for (family, name) in [(IPAddress.Family.v4, "ip"), (.v6, "ip6")] {
      guard let text: String = Self.ask("\(name)tables-nft-save", []) else { continue }
      let read: [FirewallChain] = IPTables.read(text, family: family, backend: "-nft")
      let keys: Set<String> = Set(read.map { name + $0.key.drop { $0 != " " } })
      chains = chains.filter { !keys.contains($0.key) } + read
      if !read.isEmpty { seen.append("\(name)tables-nft") }
    }
    for (family, name) in [(IPAddress.Family.v4, "ip"), (.v6, "ip6")] {
      guard (try? Files.readIfThere("/proc/net/\(name)_tables_names"))?.isEmpty == false else { continue }
      let save: String = "\(name)tables-legacy-save"
      do {
        guard let path: String = Self.tool(save) else { throw ReadError(description: "\(save) is not installed") }
        chains += IPTables.read(try Self.run(path, []), family: family)
        seen.append("\(name)tables-legacy")
      } catch { gaps.append(.legacy(cause: "\(error)")) }
    }
  }

  private static func tool(_ name: String) -> String? { places.map { $0 + name }.first(where: Files.isExecutable) }

  /// Nil if the program is missing or fails.
  package static func ask(_ program: String, _ arguments: [String]) -> String? {
    tool(program).flatMap { try? run($0, arguments) }
  }

  private static func run(_ path: String, _ arguments: [String]) throws -> String {
    let done: Program.Result = try Program.run(path, arguments: arguments, limit: outputLimit, timeout: timeout)
    guard case .exited(0)? = done.ending else {
      let said = String(decoding: done.output.prefix(200), as: UTF8.self).split(separator: "\n").first.map { ": \($0)" }
      throw ReadError(
        description: "\(path) failed: \(done.ending?.words ?? "it timed out or printed too much output")\(said ?? "")")
    }
    return String(decoding: done.output, as: UTF8.self)
  }
}

// The ports on which this host's programs listen, and whether a VIP follows those programs.

internal import Control
internal import FirewallRules
internal import Kernel
internal import Primitives

package struct ProgramSocket: Sendable {
  var endpoint: Endpoint
  var isUDP: Bool
  /// Both are empty if the program cannot be seen, as from a container.
  var processes: [String]
  /// The parts of the processes' cgroup paths, such as `dnsmasq.service`.
  var cgroups: [String]

  /// The kernel cuts a process's name to this length.
  private static let nameLength: Int = 15
  /// Further processes that share a socket are not looked up.
  private static let maximumOwnerCount: Int = 4

  static func look() -> [ProgramSocket] {
    if let output: String = HostFirewall.ask("ss", ["-Hlntup"]) {
      return read(output) { SystemFile.text("/proc/\($0)/cgroup") }
    }
    return [false, true].flatMap { isUDP in
      ((try? ConnectionTable.listeners(isUDP: isUDP)) ?? []).map {
        ProgramSocket(endpoint: $0, isUDP: isUDP, processes: [], cgroups: [])
      }
    }
  }

  /// Lines of `ss -Hlntup`: `tcp LISTEN 0 32 0.0.0.0:53 0.0.0.0:* users:(("dnsmasq",pid=7,fd=5))`.
  package static func read(_ output: String, cgroup: (Int) -> String?) -> [ProgramSocket] {
    output.split(separator: "\n").compactMap { (line: Substring) -> ProgramSocket? in
      let words: [Substring] = line.split(separator: " ")
      guard words.count > 5, let colon = words[4].lastIndex(of: ":"),
        let port: UInt16 = UInt16(words[4][colon...].dropFirst())
      else { return nil }
      let bare: Substring = words[4][..<colon].prefix { $0 != "%" }
      let host: String = bare.filter { $0 != "[" && $0 != "]" }
      guard let address: IPAddress = IPAddress(host == "*" ? "::" : host) else { return nil }
      let fields: [Substring] = line.split(separator: ",")
      let pids: [Int] = fields.filter { $0.hasPrefix("pid=") }.compactMap { Int($0.dropFirst(4)) }
      let quoted: [Substring] = line.split(separator: "\"")
      let paths: String = pids.prefix(maximumOwnerCount).compactMap { cgroup($0) }.joined(separator: "/")
      let parts: [Substring] = paths.split { $0 == "/" || $0 == "\n" }
      return ProgramSocket(
        endpoint: Endpoint(address: address, port: port), isUDP: words[0] == "udp",
        processes: stride(from: 1, to: quoted.count, by: 2).map { String(quoted[$0]) },
        cgroups: parts.map { String($0) })
    }
  }

  var port: TransportPort { TransportPort(endpoint.port, isUDP: isUDP) }

  func isFollowed(by vip: VIPConfiguration) -> Bool {
    vip.requires.contains { requirement in
      switch requirement.kind {
      case .process(let name): processes.contains(String(name.prefix(Self.nameLength)))
      case .script(let check): check.unit.map { cgroups.contains($0) || cgroups.contains($0 + ".service") } ?? false
      case .check(let check): check.settings.port == endpoint.port
      default: false
      }
    }
  }
}

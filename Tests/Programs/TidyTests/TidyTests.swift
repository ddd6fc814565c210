// The house rules that a compiler does not check: which room may import which, what must not be in lean and pure rooms,
// how long a file may be, and that each one says at its top what it is for. The rules are those of docs/internals/architecture.md.

import Foundation
import Testing

@Suite("Tidiness") struct TidyTests {
  /// What every module of the agent may import.
  static let agentKit: Set<String> = ["AgentKit", "APIModel", "Control", "Kernel", "Primitives", "Settings"]
  /// Room → rooms below it that it may import.
  static let plan: [String: Set<String>] = [
    "Primitives": [],
    "Wire": ["Primitives"],
    "Membership": ["Primitives"],
    "Fitness": ["Primitives"],
    "Findings": ["Control", "Primitives"],
    "Handshakes": ["Primitives"],
    "Grading": ["Control", "Findings", "Fitness", "Handshakes", "Primitives"],
    "Election": ["Primitives", "Membership", "Fitness"],
    "ClusterNode": ["Primitives", "Fitness", "Wire", "Membership", "Election", "Quorum"],
    "Quorum": ["Primitives"],
    "Reporting": ["ClusterNode", "Control", "Election", "Membership", "Primitives"],
    "Succession": ["Control", "Fitness", "Primitives"],
    "Intents": ["Primitives"],
    "Drains": ["Control", "Intents", "Primitives"],
    "Services": ["Primitives"],
    "ACME": ["Primitives"],
    "Alerts": ["Primitives"],
    "AlertDelivery": ["APIModel", "Alerts", "Primitives", "Kernel", "Control", "WebAPI"],
    "Apply": ["Primitives"],
    "BGP": ["Primitives"],
    "Direct": ["Control", "Primitives", "Wire"],
    "Cloud": ["Fitness", "Primitives"],
    "CloudClient": ["Cloud", "Control", "Kernel", "Primitives", "WebAPI"],
    "Zone": ["Primitives", "Intents", "Drains"],
    "Sites": ["Primitives", "Quorum"],
    "DNS": ["Primitives"],
    "DNSClient": ["CLDNS", "Primitives", "Kernel", "Control", "WebAPI"],
    "Migration": ["Primitives"],
    "Health": ["Primitives"],
    "Balancing": ["Primitives", "Health"],
    "HTTP1": ["Primitives"],
    "ProxyProtocol": ["Primitives"],
    "Patterns": ["CPCRE2"],
    "HTTP2": ["CNGHTTP2", "HTTP1"],
    "Templates": [],
    "Routing": ["Primitives", "HTTP1", "Patterns", "Templates"],
    "Compression": ["CCodecs", "HTTP1"],
    "Cache": ["HTTP1", "Primitives", "Routing"],
    "Passwords": ["CPasswords", "Kernel", "Primitives"],
    "Probes": [
      "CMariaDB", "CPostgreSQL", "Control", "HTTP1", "HTTP2", "Health", "Kernel", "Patterns", "Primitives",
      "ProxyProtocol", "TLS",
    ],
    "Settings": ["APIModel", "Primitives", "Control", "Quorum", "Patterns", "Alerts", "COpenSSL", "Templates"],
    "Simulator": [
      "Drains", "Primitives", "Intents", "Zone", "Wire", "Membership", "Election", "Quorum", "ClusterNode", "Services",
      "Alerts",
      "Sites", "Apply", "Cloud", "Fitness", "Control", "Reporting", "Succession", "Findings", "Grading", "Handshakes",
    ],
    "Kernel": ["CLinux", "CNetlink", "Primitives"],
    "Neighbours": ["Kernel", "Primitives", "Wire"],
    "Gate": ["CGate", "Kernel", "Primitives"],
    "Cryptography": ["COpenSSL", "Primitives", "Wire"],
    "PostgreSQL": ["CPostgreSQL", "Control", "Cryptography", "DebianPostgreSQL", "Kernel", "Primitives", "Services"],
    "Certificates": ["APIModel", "COpenSSL", "Primitives", "Control", "Settings", "Kernel", "DNSClient"],
    "ACMEClient": [
      "APIModel", "ACME", "COpenSSL", "Primitives", "Kernel", "Cryptography", "Control", "DNSClient", "WebAPI",
    ],
    "Control": ["Primitives", "Quorum"],
    "TLS": ["COpenSSL", "Primitives", "Control"],
    "WebAPI": ["CCurl", "CExpat", "Control", "Kernel", "Primitives"],
    "Elector": [
      "Primitives", "Wire", "Membership", "Election", "Quorum", "ClusterNode", "Kernel", "Cryptography", "Control",
      "Reporting",
    ],
    "Balancer": [
      "Primitives", "HTTP1", "ProxyProtocol", "Patterns", "Routing", "Balancing", "Health", "Kernel", "Control", "TLS",
      "Templates", "Compression", "Passwords", "Cache", "Probes",
      "HTTP2", "DNS",
    ],
    "APIModel": ["Primitives", "Control"],
    "AgentKit": [
      "APIModel", "Control", "Cryptography", "Fitness", "Intents", "Kernel", "Primitives", "Quorum", "Settings", "TLS",
      "Drains", "Succession", "Findings",
    ],
    "API": agentKit.union(["Cryptography", "Fitness", "TLS"]),
    "Agent": agentKit.union([
      "API", "Cryptography", "Drains", "FirewallRules", "Fitness", "Gate", "Grading", "Handshakes", "Health", "Intents",
      "Probes", "Quorum", "TLS", "Wire", "WebAPI",
    ]),
    "ServicesFeature": agentKit.union(["Services", "PostgreSQL", "Intents", "Quorum", "Cryptography", "Fitness"]),
    "ZoneFeature": agentKit.union(["Zone", "Drains", "Fitness", "Intents", "Cryptography", "TLS"]),
    "SitesFeature": agentKit.union(["Sites", "DNSClient", "Cryptography"]),
    "CertificatesFeature": agentKit.union([
      "Certificates", "ACME", "ACMEClient", "Cryptography", "DNSClient", "Fitness",
    ]),
    "AlertsFeature": agentKit.union(["Alerts", "AlertDelivery"]),
    "SteeringFeature": agentKit.union(["Fitness", "Intents"]),
    "DirectFeature": agentKit.union(["Direct", "Fitness", "Gate", "Wire"]),
    "ApplyFeature": agentKit.union([
      "Apply", "Drains", "Intents", "Cryptography", "Neighbours", "TLS", "DebianPostgreSQL",
    ]),
    "CloudFeature": agentKit.union(["Cloud", "CloudClient", "Intents"]),
    "Blocks": ["Primitives"],
    "BlocksFeature": agentKit.union(["Blocks"]),
    "RuntimeAPI": [],
    "HAProxyFeature": agentKit.union(["RuntimeAPI"]),
    "BGPFeature": agentKit.union(["BGP"]),
    "AdoptionFeature": agentKit.union(["Fitness", "Wire"]),
    "FirewallRules": ["APIModel", "Kernel", "Primitives"],
    "DebianPostgreSQL": ["Control", "Kernel", "Primitives"],
    "Doctor": [
      "BGP", "APIModel", "FirewallRules", "Primitives", "Wire", "Settings", "Kernel", "Gate", "Cryptography", "Control",
      "Alerts", "DebianPostgreSQL",
    ],
    "Commands": [
      "APIModel", "Primitives", "Control", "Settings", "Kernel", "Doctor", "Certificates", "Migration", "DNSClient",
      "WebAPI",
      "Neighbours", "DebianPostgreSQL",
    ],
    "afloat": [
      "Agent", "AgentKit", "Commands", "ServicesFeature", "ZoneFeature", "SitesFeature", "CertificatesFeature",
      "AlertsFeature", "AdoptionFeature", "ApplyFeature", "CloudFeature", "BGPFeature", "SteeringFeature",
      "DirectFeature", "HAProxyFeature", "BlocksFeature",
    ],
    "afloat-elector": ["Elector"],
    "afloat-balancer": ["Balancer"],
    "afloat-sim": ["Simulator", "Cloud", "ClusterNode", "FirewallRules", "Services", "Primitives"],
  ]
  /// No I/O, clock, randomness or logger: time and chance come in as arguments.
  static let pure: Set<String> = [
    "Primitives", "Wire", "Membership", "Election", "ClusterNode", "Quorum", "Intents", "Drains", "Services", "Health",
    "Balancing", "HTTP1", "ProxyProtocol", "Routing", "Simulator", "ACME", "Zone", "Alerts", "Migration", "Sites",
    "DNS", "Apply", "Templates", "Cloud", "BGP", "Direct", "Fitness", "Findings", "Grading", "Handshakes", "Cache",
    "RuntimeAPI", "Reporting", "Blocks",
    "Succession",
  ]
  /// What the two children are made of: no Foundation, no Swift concurrency runtime of their own, no packages.
  static let lean: Set<String> = [
    "Patterns", "Kernel", "Cryptography", "Control", "TLS", "Elector", "Balancer", "afloat-elector", "afloat-balancer",
    "HTTP2", "Compression", "Passwords", "Probes",
  ]
  static let modulesOfTheSystem: Set<String> = ["Glibc", "Synchronization"]
  /// Packages that a room may use beyond that.
  static let outside: [String: Set<String>] = [
    // Atomics for what is worked out when it is first asked for: the same whoever asks.
    "Balancing": ["Synchronization"],
    // All workers share the store.
    "Cache": ["Synchronization"],
    // Only for the declarations that `primitivesOnlyParseAddresses` lists.
    "Primitives": ["Glibc"],
    "APIModel": ["FoundationEssentials"],
    "Settings": ["CYaml", "FoundationEssentials", "Foundation"],
    "API": ["Logging", "NIOCore", "NIOHTTP1", "NIOPosix", "ServiceLifecycle", "FoundationEssentials"],
    "Agent": ["Logging", "ServiceLifecycle", "FoundationEssentials", "Foundation", "Dispatch", "UnixSignals"],
    "AgentKit": ["Logging", "FoundationEssentials", "Dispatch"],
    "ACMEClient": ["FoundationEssentials"],
    "AlertDelivery": ["FoundationEssentials"],
    "DNSClient": ["FoundationEssentials"],
    "Doctor": ["FoundationEssentials"],
    "FirewallRules": ["FoundationEssentials"],
    "WebAPI": ["FoundationEssentials"],
    "CloudClient": ["FoundationEssentials"],
    "BGP": ["FoundationEssentials"],
    "PostgreSQL": ["FoundationEssentials"],
    "Commands": ["ArgumentParser", "FoundationEssentials", "Foundation"],
    "afloat": ["ArgumentParser"],
    "afloat-sim": [],
  ]

  @Test("every room is in the plan") func everyRoomIsPlanned() {
    let rooms = Set(Repository.sources.map(\.room))
    #expect(rooms.count > 15, "the sources were not found")
    #expect(
      rooms.subtracting(Self.plan.keys) == [], "rooms that docs/internals/architecture.md and this plan do not know")
  }

  @Test("imports follow the arrows of the plan", arguments: Repository.sources)
  func importsFollowThePlan(_ file: SourceFile) {
    var allowed = (Self.plan[file.room] ?? []).union(Self.outside[file.room] ?? [])
    if file.room.hasSuffix("Feature") { allowed.formUnion(Self.outside["Agent"] ?? []) }
    if !Self.pure.contains(file.room) { allowed.formUnion(Self.modulesOfTheSystem) }
    for (module, line) in file.imports {
      #expect(allowed.contains(module), "\(file.path):\(line): \(file.room) may not import \(module)")
    }
  }

  @Test("Primitives takes only the parser of addresses from the C library") func primitivesOnlyParseAddresses() {
    let lines = Repository.sources.filter { $0.room == "Primitives" }.flatMap { file in
      file.imports.map { file.lines[$0.line - 1] }
    }
    let names = lines.compactMap { $0.split(separator: " ").last }
    #expect(Set(names) == ["Glibc.AF_INET", "Glibc.AF_INET6", "Glibc.inet_pton"])
  }

  @Test("Package.swift declares exactly the planned arrows between rooms") func packageDeclaresThePlan() throws {
    let text = try String(contentsOf: Repository.root.appendingPathComponent("Package.swift"), encoding: .utf8)
    for (room, allowed) in Self.plan {
      let start = try #require(
        text.range(of: "(module|program)\\(\\s*\"\(room)\"", options: .regularExpression), "\(room)")
      var depth = 0
      var declaration = ""
      for character in text[start.lowerBound...] {
        declaration.append(character)
        if character == "(" { depth += 1 }
        if character == ")" {
          depth -= 1
          if depth == 0 { break }
        }
      }
      let names = declaration.split(separator: "\"").enumerated().filter { $0.offset % 2 == 1 }.map {
        String($0.element)
      }
      let rooms = Set(
        names.dropFirst().filter {
          Self.plan[$0] != nil
            || ["CLinux", "CNetlink", "CGate", "COpenSSL", "CPCRE2", "CPostgreSQL", "CCurl", "CNGHTTP2", "CLDNS"]
              .contains($0)
        })
      #expect(rooms.isSubset(of: allowed), "\(room) declares \(rooms.subtracting(allowed)) beyond the plan")
    }
  }

  @Test("no file is longer than 450 lines", arguments: Repository.sources + Repository.tests)
  func filesAreShort(_ file: SourceFile) {
    #expect(file.lines.count <= 450, "\(file.path) has \(file.lines.count) lines")
  }

  @Test("every file starts with prose that says what it is for", arguments: Repository.sources + Repository.tests)
  func filesStartWithProse(_ file: SourceFile) {
    let prose = file.lines.prefix { $0.hasPrefix("//") }.joined(separator: " ")
    #expect(prose.count >= 15, "\(file.path) starts with \(file.lines.first ?? "nothing")")
  }

  @Test("nothing is left for later in the sources", arguments: Repository.sources + Repository.tests)
  func nothingIsLeftForLater(_ file: SourceFile) {
    let marks = ["TO" + "DO", "FIX" + "ME", "XX" + "X", "HA" + "CK"]
    for (index, line) in file.lines.enumerated() {
      #expect(!marks.contains { line.contains($0) }, "\(file.path):\(index + 1): \(line)")
    }
  }

  @Test("nothing is public, and no check of the compiler is switched off", arguments: Repository.sources)
  func nothingIsPublic(_ file: SourceFile) {
    for (index, line) in file.lines.enumerated() {
      let code = line.trimmingCharacters(in: .whitespaces)
      #expect(!code.hasPrefix("public ") && !code.hasPrefix("open "), "\(file.path):\(index + 1): use package access")
      #expect(!code.contains("Int128"), "\(file.path):\(index + 1): Swift 6.3 miscompiles these in async calls")
      #expect(!code.contains("@testable"), "\(file.path):\(index + 1): tests use package access")
    }
  }

  @Test("promises that the compiler cannot check are explained", arguments: Repository.sources)
  func promisesAreExplained(_ file: SourceFile) {
    let promises = ["@unchecked", "nonisolated(unsafe)", "@inline(always)"]
    for (index, line) in file.lines.enumerated() where promises.contains(where: { line.contains($0) }) {
      if line.trimmingCharacters(in: .whitespaces).hasPrefix("//") { continue }
      let around = file.lines[max(0, index - 8)...min(index + 2, file.lines.count - 1)]
      #expect(
        around.contains { $0.contains("//") }, "\(file.path):\(index + 1): needs the invariant or the figure: \(line)")
    }
  }

  @Test("the build keeps its checks") func buildKeepsItsChecks() throws {
    let text = try String(contentsOf: Repository.root.appendingPathComponent("Package.swift"), encoding: .utf8)
    // The ban itself, and the only place that names it: overflow and bounds are checked in release builds too.
    #expect(!text.contains("-Ounchecked"))
    #expect(text.contains(".treatAllWarnings(as: .error)"))
    #expect(text.contains(".swiftLanguageMode(.v6)"))
  }

  @Test("documents and samples that the README names are there") func documentsAreThere() throws {
    let readme = try String(contentsOf: Repository.root.appendingPathComponent("README.md"), encoding: .utf8)
    let links = readme.components(separatedBy: "](").dropFirst().map { String($0.prefix { $0 != ")" && $0 != "#" }) }
    let local = links.filter { !$0.isEmpty && !$0.contains("://") }
    #expect(!local.isEmpty)
    for link in local {
      #expect(
        FileManager.default.fileExists(atPath: Repository.root.appendingPathComponent(link).path),
        "README links to \(link)")
    }
  }
}

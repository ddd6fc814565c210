// swift-tools-version: 6.3
// The modules of Afloat, layer by layer. docs/internals/architecture.md says what each owns; TidyTests checks the arrows.
import PackageDescription

let swift: [SwiftSetting] = [
  .swiftLanguageMode(.v6),
  .enableUpcomingFeature("ExistentialAny"),
  .enableUpcomingFeature("MemberImportVisibility"),
  .enableUpcomingFeature("InternalImportsByDefault"),
  .treatAllWarnings(as: .error),
]

/// Every package that a build resolves. The versions are exact, so a commit determines its dependencies without Package.resolved.
/// TidyTests compares this list with the resolved set, and packaging/notices reads it.
let packages: [(repository: String, version: Version)] = [
  ("apple/swift-argument-parser", "1.8.2"),
  ("apple/swift-async-algorithms", "1.1.4"),
  ("apple/swift-atomics", "1.3.0"),
  ("apple/swift-collections", "1.6.0"),
  ("apple/swift-log", "1.16.2"),
  ("apple/swift-nio", "2.101.2"),
  ("apple/swift-system", "1.8.1"),
  ("jpsim/Yams", "6.2.2"),
  ("swift-server/swift-service-lifecycle", "2.13.0"),
]

/// Only other packages use these, and SwiftPM warns of a package that no target names. On Linux they add nothing to a target.
let indirectProducts: [Target.Dependency] = [
  ("AsyncAlgorithms", "swift-async-algorithms"), ("Atomics", "swift-atomics"), ("DequeModule", "swift-collections"),
  ("SystemPackage", "swift-system"),
].map { .product(name: $0, package: $1, condition: .when(platforms: [.windows])) }

/// The builds in which a module is optimised.
enum Optimized {
  case inRelease
  /// For the inner loops of simulations and property tests, which would run many times longer in a debug build or in the quick one.
  /// A release build treats them as `byFunction`.
  case always
  /// For code that runs once for a typed command, or mostly waits, and is no slower for its users. It then compiles in a quarter
  /// of the time. Looking up a type by its name would search all protocol conformances, so the compiler is told to avoid that.
  case never
  /// For code that mostly codes messages or reacts to events, and has no hot loop. It is smaller, and compiles sooner.
  case forSize
  /// For code of which each program needs only a part. The linker can then drop or fold single functions, as with `forSize`.
  case byFunction

  var settings: [SwiftSetting] {
    switch self {
    case .inRelease: []
    // The quick build passes -Onone after these flags, and only a flag for the frontend overrides that.
    case .always where Context.environment["AFLOAT_QUICK_BUILD"] == "1": [.unsafeFlags(["-Xfrontend", "-O"])]
    case .always: [.unsafeFlags(["-O"], .when(configuration: .debug))] + Optimized.byFunction.settings
    case .forSize: [.unsafeFlags(["-Osize", "-Xfrontend", "-function-sections"], .when(configuration: .release))]
    case .byFunction: [.unsafeFlags(["-Xfrontend", "-function-sections"], .when(configuration: .release))]
    case .never:
      [
        .unsafeFlags(
          ["-Onone", "-Xfrontend", "-disable-concrete-type-metadata-mangled-name-accessors"],
          .when(configuration: .release))
      ] + Optimized.byFunction.settings
    }
  }
}

/// A module in plain Swift. `inlined`: its small functions are inlined into the modules above it, in release builds; for what runs
/// with every heartbeat. (Without these flags, an `@inlinable` member is inlined only if its type is `@usableFromInline`.)
func module(
  _ name: String, _ dependencies: [Target.Dependency] = [], inlined: Bool = false, optimized: Optimized = .inRelease,
  plugins: [Target.PluginUsage] = [], exclude: [String] = []
) -> Target {
  let flags = SwiftSetting.unsafeFlags(
    [
      "-enable-library-evolution", "-no-emit-module-separately-wmo", "-Xfrontend", "-package-cmo", "-Xfrontend",
      "-allow-non-resilient-access",
    ],
    .when(configuration: .release))
  return .target(
    name: name, dependencies: dependencies, exclude: exclude,
    swiftSettings: swift + (inlined ? [flags] : []) + optimized.settings, plugins: plugins)
}

/// Without the runtime's function for a property of Unicode characters, the linker drops that property's table.
func withoutUnicode(_ properties: [String]) -> [String] {
  properties.flatMap { ["--wrap=_swift_stdlib_get\($0)", "--defsym=__wrap__swift_stdlib_get\($0)=0"] }
}

/// Folding identical functions would confuse comparisons of key paths, and the agent's children have none.
/// Only Swift's regular expressions ask for these properties, and the children do not link them.
let leanChild: [String] =
  ["--icf=all", "-O2"] + withoutUnicode(["Age", "NameAlias", "Script", "ScriptExtensions", "WordBreakProperty"])

func program(_ name: String, _ dependencies: [Target.Dependency], linking options: [String] = []) -> Target {
  // The static runtime has the linker export every symbol, and so keep code that nothing calls: megabytes in the package.
  let unexported = ["--no-export-dynamic"]
  // Nothing asks for the name of a Unicode character, and that table has half a megabyte.
  let nameless = withoutUnicode(["ScalarName"])
  let flags = (unexported + nameless + options).flatMap { ["-Xlinker", $0] }
  let lean = LinkerSetting.unsafeFlags(flags, .when(configuration: .release))
  return .executableTarget(name: name, dependencies: dependencies, swiftSettings: swift, linkerSettings: [lean])
}

/// `wrapping` names C functions that the tests replace, in all targets of unit tests.
func tests(_ name: String, _ dependencies: [Target.Dependency], wrapping functions: [String] = []) -> Target {
  let flags = functions.map { LinkerSetting.unsafeFlags(["-Xlinker", "--wrap=\($0)"]) }
  return .testTarget(name: name, dependencies: dependencies, swiftSettings: swift, linkerSettings: flags)
}

/// The modules of one directory below Sources, and their tests in the same directory below Tests.
func layer(_ directory: String, _ targets: [Target]) -> [Target] {
  for target in targets { target.path = "\(target.isTest ? "Tests" : "Sources")/\(directory)/\(target.name)" }
  return targets
}

let targets: [[Target]] = [
  layer(
    "Base",
    [
      module("Primitives", inlined: true, optimized: .always),
      module("Patterns", ["CPCRE2"]),
      module("Kernel", ["CLinux", "CNetlink", "Primitives"], optimized: .byFunction),
      module("Gate", ["CGate", "Kernel", "Primitives"], plugins: ["CompileGate"]),
      module("Cryptography", ["COpenSSL", "Primitives", "Wire"]),
      module("Neighbours", ["Kernel", "Primitives", "Wire"]),
      module("TLS", ["COpenSSL", "Primitives", "Control"], optimized: .byFunction),
      module("WebAPI", ["CCurl", "CExpat", "Control", "Kernel", "Primitives"], optimized: .never),
      tests("PrimitivesTests", ["Primitives"]),
      tests("PatternsTests", ["Patterns"]),
      tests("WebAPITests", ["WebAPI"]),
      tests("TLSTests", ["TLS", "Control"]),
      tests("KernelTests", ["CLinux", "Kernel", "Primitives"]),
      tests("GateTests", ["Gate", "Kernel", "Primitives"]),
      tests("CryptographyTests", ["Cryptography", "Wire", "Primitives"]),
    ]),
  layer(
    "C",
    [
      .target(
        name: "CLinux", dependencies: ["CNetlink"], linkerSettings: ["cap", "m", "resolv"].map { .linkedLibrary($0) }),
      .target(
        name: "CGate", dependencies: ["CNetlink"], exclude: ["kernel"], linkerSettings: [.linkedLibrary("bpf")]),
      .systemLibrary(name: "CNetlink", pkgConfig: "libnl-route-3.0", providers: [.apt(["libnl-route-3-dev"])]),
      .systemLibrary(name: "CPCRE2", pkgConfig: "libpcre2-8", providers: [.apt(["libpcre2-dev"])]),
      .systemLibrary(name: "CNGHTTP2", pkgConfig: "libnghttp2", providers: [.apt(["libnghttp2-dev"])]),
      .target(name: "CPostgreSQL", linkerSettings: [.linkedLibrary("dl")]),
      .target(name: "CMariaDB", linkerSettings: [.linkedLibrary("dl")]),
      .target(name: "CCurl", linkerSettings: [.linkedLibrary("dl")]),
      .target(name: "CExpat", linkerSettings: [.linkedLibrary("dl")]),
      .target(name: "CLDNS", linkerSettings: [.linkedLibrary("dl")]),
      .target(name: "CEmptyICU", linkerSettings: [.linkedLibrary("stdc++")]),
      .target(name: "CCodecs", linkerSettings: ["isal", "zstd", "brotlienc"].map { .linkedLibrary($0) }),
      .target(
        name: "CPasswords", linkerSettings: ["crypt", "crypto", ":libaprutil-1.so.0"].map { .linkedLibrary($0) }),
      .systemLibrary(name: "COpenSSL", pkgConfig: "openssl", providers: [.apt(["libssl-dev"])]),
    ]),
  layer(
    "Election",
    [
      module("Wire", ["Primitives"], inlined: true, optimized: .always),
      module("Membership", ["Primitives"], inlined: true, optimized: .always),
      module("Fitness", ["Primitives"], inlined: true, optimized: .always),
      module("Election", ["Primitives", "Membership", "Fitness"], inlined: true, optimized: .always),
      module("ClusterNode", ["Primitives", "Fitness", "Wire", "Membership", "Election", "Quorum"], optimized: .always),
      module("Quorum", ["Primitives"], inlined: true, optimized: .always),
      module("Reporting", ["ClusterNode", "Control", "Election", "Membership", "Primitives"]),
      module("Succession", ["Control", "Fitness", "Primitives"]),
      module("Handshakes", ["Primitives"]),
      module("Grading", ["Control", "Findings", "Fitness", "Handshakes", "Primitives"], optimized: .always),
      module(
        "Elector",
        [
          "Primitives", "Wire", "Membership", "Election", "Quorum", "ClusterNode", "Kernel", "Cryptography", "Control",
          "Reporting",
        ]),
      tests("WireTests", ["Wire", "Primitives", "Cryptography"]),
      tests("MembershipTests", ["Membership", "Primitives"]),
      tests("ElectionTests", ["Election", "Membership", "Primitives"]),
      tests("ClusterNodeTests", ["ClusterNode", "Wire", "Membership", "Election", "Quorum", "Primitives"]),
      tests("GradingTests", ["Control", "Findings", "Fitness", "Grading", "Handshakes", "Primitives"]),
      tests("FitnessTests", ["Fitness", "Primitives"]),
      tests("QuorumTests", ["Quorum", "Primitives"]),
      tests(
        "ElectorTests",
        ["ClusterNode", "Control", "Cryptography", "Election", "Elector", "Kernel", "Membership", "Primitives", "Wire"]),
    ]),
  layer(
    "Proxy",
    [
      module("DNS", ["Primitives"], optimized: .byFunction),
      module("Health", ["Primitives"], optimized: .byFunction),
      module("Balancing", ["Primitives", "Health"], optimized: .always),
      module("HTTP1", ["Primitives"], optimized: .always),
      module("ProxyProtocol", ["Primitives"]),
      module("Routing", ["Primitives", "HTTP1", "Patterns", "Templates"], optimized: .byFunction),
      module("Compression", ["CCodecs", "HTTP1"]),
      module("Cache", ["HTTP1", "Primitives", "Routing"], optimized: .forSize),
      module("Passwords", ["CPasswords", "Kernel", "Primitives"], optimized: .forSize),
      module("HTTP2", ["CNGHTTP2", "HTTP1"], optimized: .byFunction),
      module(
        "Probes",
        [
          "CMariaDB", "CPostgreSQL", "Control", "HTTP1", "HTTP2", "Health", "Kernel", "Patterns", "Primitives",
          "ProxyProtocol", "TLS",
        ], optimized: .forSize),
      module(
        "Balancer",
        [
          "Primitives", "HTTP1", "ProxyProtocol", "Patterns", "Routing", "Balancing", "Health", "Kernel", "Control",
          "TLS", "HTTP2", "DNS", "Templates", "Compression", "Passwords", "Cache", "Probes",
        ], optimized: .byFunction),
      tests("CacheTests", ["Cache", "HTTP1", "Primitives", "Routing"]),
      tests("DNSTests", ["DNS", "Primitives"]),
      tests("HealthTests", ["Health", "Primitives"]),
      tests("BalancingTests", ["Balancing", "Health", "Primitives"]),
      tests("HTTP1Tests", ["HTTP1", "Primitives"]),
      tests("HTTP2Tests", ["HTTP2"]),
      tests("ProxyProtocolTests", ["ProxyProtocol", "Primitives"]),
      tests("RoutingTests", ["Routing", "HTTP1", "Patterns", "Primitives", "Templates"]),
      tests(
        "BalancerTests",
        ["Balancer", "Balancing", "Control", "HTTP1", "Health", "Kernel", "Primitives", "Probes", "Routing"]),
    ]),
  layer(
    "Model",
    [
      module("Intents", ["Primitives"]),
      module("Drains", ["Control", "Intents", "Primitives"], optimized: .forSize),
      module("Templates"),
      module("DebianPostgreSQL", ["Control", "Kernel", "Primitives"], optimized: .never),
      module("FirewallRules", ["APIModel", "Kernel", "Primitives"], optimized: .forSize),
      module(
        "Settings",
        [
          "APIModel", "Primitives", "Control", "Quorum", "Patterns", "Alerts", "COpenSSL", "Templates",
          .product(name: "Yams", package: "Yams"),
        ], optimized: .forSize),
      module("Control", ["Primitives", "Quorum"], optimized: .forSize),
      module("Findings", ["Control", "Primitives"], optimized: .always),
      module("APIModel", ["Primitives", "Control"], optimized: .forSize),
      tests("APIModelTests", ["APIModel", "Control", "Primitives"]),
      tests("IntentsTests", ["Intents", "Primitives"]),
      tests("DrainsTests", ["Control", "Drains", "Intents", "Primitives"]),
      tests(
        "SettingsTests", ["APIModel", "Control", "Primitives", "Settings", .product(name: "Yams", package: "Yams")]),
      tests("ControlTests", ["Control", "Primitives"]),
    ]),
  layer(
    "Agent",
    [
      module(
        "AgentKit",
        [
          "Drains", "APIModel", "Control", "Cryptography", "Findings", "Fitness", "Intents", "Kernel", "Primitives",
          "Quorum",
          "Settings", "Succession", "TLS",
          .product(name: "Logging", package: "swift-log"),
        ], optimized: .forSize),
      module(
        "API",
        [
          "APIModel", "AgentKit", "Control", "Cryptography", "Fitness", "Kernel", "Primitives", "Settings", "TLS",
          .product(name: "Logging", package: "swift-log"),
          .product(name: "NIOCore", package: "swift-nio"), .product(name: "NIOHTTP1", package: "swift-nio"),
          .product(name: "NIOPosix", package: "swift-nio"),
          .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
        ], optimized: .forSize, plugins: ["EmbedStatic"], exclude: ["Static"]),
      module(
        "Agent",
        [
          "API", "APIModel", "AgentKit", "Control", "Cryptography", "FirewallRules", "Fitness", "Gate", "Intents",
          "Drains", "Grading", "Handshakes", "Health", "Kernel", "Probes", "TLS", "WebAPI",
          "Primitives", "Quorum", "Settings", "Wire", .product(name: "Logging", package: "swift-log"),
          .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
          .product(name: "UnixSignals", package: "swift-service-lifecycle"),
        ], optimized: .forSize),
      tests("APITests", ["API", "APIModel", "AgentKit", "Control", "Primitives", "Settings"]),
      tests(
        "AgentTests",
        [
          "API", "APIModel", "Agent", "AgentKit", "Control", "Cryptography", "FirewallRules", "Intents", "Kernel",
          "Drains", "Grading", "Primitives",
          "Quorum", "Settings", "Succession", "TLS", .product(name: "Logging", package: "swift-log"),
        ]),
    ]),
  layer(
    "Features/Services",
    [
      module("Services", ["Primitives"]),
      module(
        "PostgreSQL",
        ["CPostgreSQL", "Control", "Cryptography", "DebianPostgreSQL", "Kernel", "Primitives", "Services"],
        optimized: .forSize),
      module(
        "ServicesFeature",
        [
          "APIModel", "AgentKit", "Control", "Cryptography", "Fitness", "Intents", "Kernel", "PostgreSQL", "Primitives",
          "Quorum", "Services", "Settings", .product(name: "Logging", package: "swift-log"),
          .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
        ], optimized: .forSize),
      tests(
        "ServicesFeatureTests",
        [
          "API", "APIModel", "AgentKit", "Control", "Intents", "Kernel", "Primitives", "Quorum", "Services",
          "ServicesFeature", "Settings",
        ]),
      tests("ServicesTests", ["Services", "Primitives"]),
      tests("PostgreSQLTests", ["Control", "DebianPostgreSQL", "PostgreSQL", "Services", "Primitives"]),
    ]),
  layer(
    "Features/Zone",
    [
      module("Zone", ["Primitives", "Intents", "Drains"]),
      module(
        "ZoneFeature",
        [
          "APIModel", "AgentKit", "Control", "Cryptography", "Fitness", "Intents", "Kernel", "Primitives", "Settings",
          "Drains", "TLS", "Zone",
          .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
        ], optimized: .forSize),
      tests(
        "ZoneFeatureTests",
        ["APIModel", "AgentKit", "Control", "Drains", "Intents", "Primitives", "Quorum", "Zone", "ZoneFeature"]),
      tests("ZoneTests", ["Drains", "Intents", "Primitives", "Zone"]),
    ]),
  layer(
    "Features/Sites",
    [
      module("Sites", ["Primitives", "Quorum"]),
      module("DNSClient", ["CLDNS", "Primitives", "Kernel", "Control", "WebAPI"], optimized: .never),
      module(
        "SitesFeature",
        [
          "APIModel", "AgentKit", "Control", "Cryptography", "DNSClient", "Kernel", "Primitives", "Settings", "Sites",
          .product(name: "Logging", package: "swift-log"),
        ], optimized: .forSize),
      tests("SitesTests", ["Sites", "Simulator", "Primitives"]),
      tests("DNSClientTests", ["DNSClient", "WebAPI", "Control", "Primitives"]),
    ]),
  layer(
    "Features/Certificates",
    [
      module("ACME", ["Primitives"], optimized: .never),
      module(
        "Certificates", ["APIModel", "COpenSSL", "Primitives", "Control", "Settings", "Kernel", "DNSClient"],
        optimized: .forSize),
      module(
        "ACMEClient",
        ["APIModel", "ACME", "COpenSSL", "Primitives", "Kernel", "Cryptography", "Control", "DNSClient", "WebAPI"],
        optimized: .never),
      module(
        "CertificatesFeature",
        [
          "ACME", "ACMEClient", "APIModel", "AgentKit", "Certificates", "Control", "Cryptography", "DNSClient",
          "Fitness", "Kernel", "Primitives", "Settings", .product(name: "Logging", package: "swift-log"),
        ], optimized: .forSize),
      tests(
        "CertificatesFeatureTests", ["ACME", "AgentKit", "CertificatesFeature", "Control", "Primitives", "Settings"]),
      tests("ACMETests", ["ACME", "Primitives"]),
      tests("ACMEClientTests", ["ACMEClient", "ACME"]),
      tests("CertificatesTests", ["APIModel", "Certificates", "Control", "Primitives", "Settings"]),
    ]),
  layer(
    "Features/Alerts",
    [
      module("Alerts", ["Primitives"]),
      module("AlertDelivery", ["APIModel", "Alerts", "Primitives", "Kernel", "Control", "WebAPI"], optimized: .never),
      module(
        "AlertsFeature",
        [
          "APIModel", "AgentKit", "AlertDelivery", "Alerts", "Control", "Kernel", "Primitives", "Settings",
          .product(name: "Logging", package: "swift-log"),
          .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
        ], optimized: .never),
      tests(
        "AlertsFeatureTests",
        ["API", "APIModel", "AgentKit", "Alerts", "AlertsFeature", "Control", "Primitives", "Settings"]),
      tests("AlertsTests", ["Alerts", "AlertDelivery", "Simulator", "Primitives"]),
    ]),
  layer(
    "Features/Cloud",
    [
      tests("CloudClientTests", ["Cloud", "CloudClient", "Control", "Primitives", "WebAPI"]),
      module("CloudClient", ["Cloud", "Control", "Kernel", "Primitives", "WebAPI"], optimized: .never),
      module("Cloud", ["Fitness", "Primitives"], optimized: .always),
      tests("CloudFeatureTests", ["APIModel", "Cloud", "CloudFeature", "Control", "Primitives", "Simulator"]),
      module(
        "CloudFeature",
        [
          "APIModel", "AgentKit", "Cloud", "CloudClient", "Control", "Intents", "Kernel", "Primitives", "Settings",
          .product(name: "Logging", package: "swift-log"),
          .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
        ], optimized: .never),
    ]),
  layer(
    "Features/Steering",
    [
      tests("SteeringFeatureTests", ["APIModel", "Control", "Primitives", "SteeringFeature"]),
      module(
        "SteeringFeature",
        [
          "APIModel", "AgentKit", "Control", "Fitness", "Intents", "Kernel", "Primitives",
          .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
        ], optimized: .never),
    ]),
  layer(
    "Features/Direct",
    [
      module("Direct", ["Control", "Primitives", "Wire"], optimized: .always),
      tests("DirectTests", ["Control", "Direct", "Primitives", "Wire"]),
      module(
        "DirectFeature",
        [
          "APIModel", "AgentKit", "Control", "Direct", "Fitness", "Gate", "Kernel", "Primitives", "Settings", "Wire",
          .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
        ], optimized: .forSize),
    ]),
  layer(
    "Features/BGP",
    [
      module("BGP", ["Primitives"]),
      tests("BGPTests", ["APIModel", "BGP", "BGPFeature", "Control", "Primitives"]),
      module(
        "BGPFeature",
        [
          "APIModel", "AgentKit", "BGP", "Control", "Kernel", "Primitives", "Settings",
          .product(name: "Logging", package: "swift-log"),
          .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
        ], optimized: .never),
    ]),
  layer(
    "Features/Adoption",
    [
      module(
        "AdoptionFeature",
        [
          "APIModel", "AgentKit", "Control", "Fitness", "Kernel", "Primitives", "Settings", "Wire",
          .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
        ], optimized: .never),
      tests("AdoptionFeatureTests", ["APIModel", "AdoptionFeature", "Control", "Primitives"]),
    ]),
  layer(
    "Features/Blocks",
    [
      module("Blocks", ["Primitives"], optimized: .always),
      module(
        "BlocksFeature",
        [
          "APIModel", "AgentKit", "Blocks", "Control", "Kernel", "Primitives", "Settings",
          .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
        ], optimized: .never),
      tests("BlocksTests", ["Blocks", "Primitives"]),
    ]),
  layer(
    "Features/HAProxy",
    [
      module("RuntimeAPI"),
      module(
        "HAProxyFeature",
        [
          "APIModel", "AgentKit", "Control", "Kernel", "Primitives", "RuntimeAPI", "Settings",
          .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
        ], optimized: .forSize),
      tests("RuntimeAPITests", ["RuntimeAPI"]),
    ]),
  layer(
    "Features/Apply",
    [
      module("Apply", ["Primitives"]),
      module(
        "ApplyFeature",
        [
          "APIModel", "AgentKit", "Apply", "Control", "Cryptography", "Intents", "Kernel", "Neighbours", "Primitives",
          "Settings", "TLS", "DebianPostgreSQL", "Drains",
          .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
        ], optimized: .never),
      tests("ApplyTests", ["Apply", "Primitives", "Simulator"]),
      tests(
        "ApplyFeatureTests", ["APIModel", "AgentKit", "Apply", "ApplyFeature", "Control", "Primitives", "Settings"]),
    ]),
  layer(
    "CLI",
    [
      module("Migration", ["Primitives"], optimized: .never),
      module(
        "Doctor",
        [
          "APIModel", "BGP", "FirewallRules", "Primitives", "Wire", "Settings", "Kernel", "Gate", "Cryptography",
          "Control", "Alerts", "DebianPostgreSQL",
        ],
        optimized: .never),
      module(
        "Commands",
        [
          "APIModel", "Primitives", "Control", "Settings", "Kernel", "Doctor", "Certificates", "Migration", "DNSClient",
          "WebAPI",
          "Neighbours", "DebianPostgreSQL",
          .product(name: "ArgumentParser", package: "swift-argument-parser"),
        ], optimized: .never),
      tests("MigrationTests", ["Control", "Migration", "Primitives", "Settings"]),
      tests("DoctorTests", ["APIModel", "Doctor", "Control", "FirewallRules", "Kernel", "Settings", "Primitives"]),
      tests(
        "CommandsTests",
        [
          "APIModel", "Commands", "Control", "Doctor", "Primitives",
          .product(name: "ArgumentParser", package: "swift-argument-parser"),
        ]),
    ]),
  layer(
    "Programs",
    [
      module(
        "Simulator",
        [
          "Drains", "Primitives", "Intents", "Zone", "Wire", "Membership", "Election", "Quorum", "ClusterNode",
          "Services",
          "Alerts", "Sites", "Apply", "Cloud", "Fitness", "Control", "Reporting", "Succession", "Findings", "Grading",
          "Handshakes",
        ], optimized: .always),
      program(
        "afloat",
        [
          "Agent", "AgentKit", "Commands", "CEmptyICU",
          "CertificatesFeature",
          "ServicesFeature",
          "SitesFeature",
          "AlertsFeature",
          "ApplyFeature",
          "ZoneFeature",
          "AdoptionFeature",
          "SteeringFeature",
          "CloudFeature",
          "BGPFeature",
          "DirectFeature",
          "HAProxyFeature",
          "BlocksFeature",
          .product(name: "ArgumentParser", package: "swift-argument-parser"),
        ] + indirectProducts),
      program("afloat-elector", ["Elector"], linking: leanChild),
      program("afloat-balancer", ["Balancer"], linking: leanChild),
      program("afloat-sim", ["Simulator", "Cloud", "ClusterNode", "FirewallRules", "Services", "Primitives"]),
      tests("TidyTests", []),
      tests(
        "FuzzTests",
        [
          "AgentKit", "BGP", "CCurl", "Cache", "Cloud", "CloudClient", "Compression", "Control", "DNS", "DNSClient",
          "HTTP1", "Health",
          "HTTP2", "Intents", "Migration", "Handshakes", "Primitives", "ProxyProtocol", "Routing", "RuntimeAPI",
          "Sites",
          "TLS",
          "Templates", "WebAPI", "Wire", "Zone", "ZoneFeature",
        ], wrapping: ["open", "close", "perform", "reports_connection", "date"].map { "afloat_curl_\($0)" }),
      tests("SimulatorTests", ["Simulator", "ClusterNode", "Fitness", "Services", "Primitives"]),
    ]),
  [
    .plugin(name: "CompileGate", capability: .buildTool()),
    .plugin(name: "EmbedStatic", capability: .buildTool()),
  ],
]

let package = Package(
  name: "afloat",
  products: [
    .executable(name: "afloat", targets: ["afloat"]),
    .executable(name: "afloat-elector", targets: ["afloat-elector"]),
    .executable(name: "afloat-balancer", targets: ["afloat-balancer"]),
    .executable(name: "afloat-sim", targets: ["afloat-sim"]),
  ],
  dependencies: packages.map { .package(url: "https://github.com/\($0.repository)", exact: $0.version) },
  targets: Array(targets.joined())
)

// SwiftPM builds one product or all of them. `make build` sets this variable to get the three installed programs alone.
if Context.environment["AFLOAT_WITHOUT_SIMULATOR"] == "1" {
  package.products.removeAll { $0.name == "afloat-sim" }
  package.targets.removeAll { $0.isTest || $0.name == "afloat-sim" || $0.name == "Simulator" }
}

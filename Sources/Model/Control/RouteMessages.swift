// Routes of a listener, as the agent tells them to its balancer: names are resolved, values validated.

package import Primitives

/// A header field's name and value.
package struct FieldText: Codable, Equatable, Sendable {
  package var name: String
  package var value: String
  /// The value has placeholders.
  package var isTemplate: Bool = false

  package init(name: String, value: String) {
    self.name = name
    self.value = value
  }
}

/// What happens to the fields of a head, in this order: those of `remove` and `set` are taken away, those of `set` and `add`
/// are added.
package struct FieldEdits: Codable, Equatable, Sendable {
  package var set: [FieldText] = []
  package var add: [FieldText] = []
  package var remove: [String] = []

  package init() {}
  package var isEmpty: Bool { self.set.isEmpty && add.isEmpty && remove.isEmpty }
}

package struct RouteConfiguration: Codable, Equatable, Sendable {
  /// Every list that is not empty has to have an entry that fits.
  package struct Match: Codable, Hashable, Sendable {
    package struct Field: Codable, Hashable, Sendable {
      package var name: String
      /// Empty: it only has to be there.
      package var values: [String]

      package init(name: String, values: [String]) {
        self.name = name
        self.values = values
      }
    }
    /// In lower case; `*.example.org` is every name below it.
    package var hosts: [String] = []
    package var paths: [String] = []
    package var pathPrefixes: [String] = []
    package var pathPatterns: [String] = []
    package var methods: [String] = []
    /// All of them have to fit.
    package var fields: [Field] = []
    /// The same, with patterns as values.
    package var fieldPatterns: [Field] = []
    package var sources: [AddressPrefix] = []
    /// The paths of address lists, whose entries are further alternatives.
    package var sourceFiles: [String] = []
    /// The connection's address, also where a proxy names another client.
    package var peers: [AddressPrefix] = []
    package var peerFiles: [String] = []
    /// Names in the ClientHello, written like `hosts`; in mode tcp only.
    package var serverNames: [String] = []
    package var serverNamePatterns: [String] = []
    package var query: [Field] = []
    package var cookies: [Field] = []
    /// Common names of verified client certificates; empty: any such certificate.
    package var clientCertificate: [String]?

    package init() {}
    package var isEmpty: Bool { self == Match() }
    package var testsSource: Bool { !sources.isEmpty || !sourceFiles.isEmpty }
    package var testsPeer: Bool { !peers.isEmpty || !peerFiles.isEmpty }
    package var testsServerName: Bool { !serverNames.isEmpty || !serverNamePatterns.isEmpty }
  }

  package enum Action: Codable, Equatable, Sendable {
    case pool(String)
    /// `to` is a template.
    case redirect(to: String, status: Int)
    case respond(status: Int, body: String, fields: [FieldText])
    /// Files below the folder `root`, an absolute path; `index` stands for a path that ends in "/".
    case files(root: String, index: String)
  }

  package struct PrefixRewrite: Codable, Equatable, Sendable {
    package var from: String
    package var to: String

    package init(from: String, to: String) {
      self.from = from
      self.to = to
    }
  }

  /// A bucket of `burst` requests that is filled with `requests` of them in each `every`.
  package struct RateLimit: Codable, Equatable, Sendable {
    package var requests: Int
    package var every: TimeSpan
    package var burst: Int
    /// The field whose values have a bucket each (requests without it share one); nil: each source has.
    package var field: String?

    package init(requests: Int, every: TimeSpan, burst: Int, field: String? = nil) {
      self.requests = requests
      self.every = every
      self.burst = burst
      self.field = field
    }
  }

  /// LISTENER/INDEX where the file gives no name.
  package var name: String
  /// Empty: every request.
  package var match = Match()
  /// Not those for which all of this holds; empty: none.
  package var exception = Match()
  package var action: Action
  package var requestFields = FieldEdits()
  package var responseFields = FieldEdits()
  package var onResponse: [ResponseRule] = []
  /// `headers.always`. True: refusals get the response edits too.
  package var editsRefusals: Bool = false
  package var rewrite: PrefixRewrite?
  /// A template for the whole path.
  package var pathRewrite: String?
  /// For `Location` in responses. Both sides are templates.
  package var locationRewrites: [PrefixRewrite] = []
  package var rateLimit: RateLimit?
  /// With it, `action` names the pool with the largest share.
  package var split: [PoolShare]?
  package var auth: AuthConfiguration?
  /// Nil: the listener's.
  package var compress: CompressionConfiguration?
  /// False: its requests stay out of the access log.
  package var log: Bool = true
  package var cache: CacheConfiguration?

  package init(name: String, action: Action) {
    self.name = name
    self.action = action
  }

  package var matchesServerName: Bool { match.testsServerName || exception.testsServerName }
  package var testsPath: Bool {
    [match, exception].contains { !$0.paths.isEmpty || !$0.pathPrefixes.isEmpty || !$0.pathPatterns.isEmpty }
  }
  package var matchesCertificate: Bool { match.clientCertificate != nil || exception.clientCertificate != nil }

  /// Whether the route is an access rule: it has `auth`, responds with 4xx, or is locked.
  package var protects: Bool {
    if case .respond(400..<500, _, _) = action { true } else { auth != nil || action == .locked }
  }

  package var servesContent: Bool {
    switch action {
    case .pool, .files: true
    case .redirect, .respond: false
    }
  }

  /// False if it is called by its place, which changes when a route comes or goes before it.
  package var hasOwnName: Bool { !name.utf8.contains(UInt8(ascii: "/")) }

  /// What stays of a route from one configuration to the next: its name if it has one of its own, else what it matches.
  package var identity: UInt64 {
    if hasOwnName { return StableHash.hash(name) }
    return StableHash.hash(conditions.joined(separator: "\n"))
  }

  /// What a request has to have, and must not have, in words.
  package var conditions: [String] { match.words + exception.words.map { "not \($0)" } }
}

extension ListenerConfiguration {
  /// The routes that are access rules although they only redirect, or respond without 4xx. Each names the admitted clients
  /// under `not`, or an earlier route serves them the same requests.
  package var placesDivertingStrangers: Set<Int> {
    var (places, served): (Set<Int>, Set<RouteConfiguration.Match>) = ([], [])
    for (place, route) in routes.enumerated() {
      if route.servesContent {
        var anyClient: RouteConfiguration.Match = route.match
        (anyClient.sources, anyClient.sourceFiles, anyClient.clientCertificate) = ([], [], nil)
        if anyClient != route.match { served.insert(anyClient) }
      } else if !route.protects,
        route.exception.testsSource || route.exception.clientCertificate != nil || served.contains(route.match)
      {
        places.insert(place)
      }
    }
    return places
  }
}

extension RouteConfiguration.Match {
  /// All that has to hold, an entry each. They are kept, hashed, on disks: what is added stands here only where it is used.
  fileprivate var words: [String] {
    hosts.map { "host \($0)" } + paths.map { "path \($0)" } + pathPrefixes.map { "path_prefix \($0)" }
      + pathPatterns.map { "path_regex \($0)" } + methods.map { "method \($0)" }
      + fields.map { "header \($0.name.lowercased()): \($0.values.joined(separator: "\t"))" }
      + patternWords + connectionWords + valueWords
  }

  private var patternWords: [String] {
    fieldPatterns.map { "header_regex \($0.name.lowercased()): \($0.values.joined(separator: "\t"))" }
  }

  private var valueWords: [String] {
    func words(_ key: String, _ fields: [Field]) -> [String] {
      fields.map { "\(key) \($0.name): \($0.values.joined(separator: "\t"))" }
    }
    var all = words("query", query) + words("cookie", cookies)
    if let names = clientCertificate { all.append("client_certificate \(names.joined(separator: "\t"))") }
    all += peers.map { "peer \($0)" }
    // Members may keep their configurations in different directories.
    func name(_ path: String) -> Substring { path.split(separator: "/").last ?? "" }
    all += sourceFiles.map { "source file:\(name($0))" } + peerFiles.map { "peer file:\(name($0))" }
    return all + serverNamePatterns.map { "sni_regex \($0)" }
  }

  private var connectionWords: [String] { sources.map { "source \($0)" } + serverNames.map { "sni \($0)" } }
}

// The optional features of listeners and routes, as the workers read them. Without any of them, the record's pointer is nil.

internal import Balancing
internal import Compression
internal import Passwords
internal import Patterns
internal import Primitives
internal import Routing

struct ListenerLayers {
  /// The header in which trusted peers name their client; empty without `forwarded.client`.
  let clientHeader: UnsafeBufferPointer<Text>
  /// The forwarded headers that even trusted peers may not send, and the exceptions from them.
  let droppedForwarded: UnsafeBufferPointer<Text>
  let keptForwarded: UnsafeBufferPointer<Text>
  /// The address of one trusted proxy.
  let proxy: IPAddress?
  /// Headers that no client may send.
  let reservedHeaders: UnsafeBufferPointer<Text>
  /// The pools of authentication servers that are not also the application.
  let signInPools: UnsafeBufferPointer<PoolSlot>
  let compression: CompressionRule?
  /// The listener or one of its routes compresses.
  let compresses: Bool
  let matchesCertificates: Bool
  /// Each route's match for the paths of `PathReading`; empty unless a spelling could evade an access rule or a rate limit.
  let lenientMatches: UnsafeBufferPointer<RouteMatch>
  let lenientIndex: RouteIndex
  /// A spelling could evade an access rule, or a rate limit.
  let protects: Bool
  let limitsRates: Bool
  let hasAllowList: Bool
  /// That of its first route with `cache`. A request on any route may change a page.
  let cache: UnsafePointer<CacheRecord>?
}

struct RouteLayers {
  let auth: UnsafePointer<AuthRecord>?
  let split: (plan: Unmanaged<SplitPlan>, pools: UnsafeBufferPointer<PoolSlot>)?
  let compression: CompressionRule?
  let cache: UnsafePointer<CacheRecord>?
  let isLogged: Bool
  /// Whole header lines.
  let requestLines: TemplateParts
  let responseLines: TemplateParts
  let responseRules: UnsafeBufferPointer<ResponseRuleRecord>
  let path: TemplateParts
  let locations: UnsafeBufferPointer<(from: TemplateParts, to: TemplateParts)>
  /// The values of the request's head that the response needs.
  let savedValues: TemplateParts
  /// `path_regex`, compiled with its groups; empty unless a template uses one.
  let groups: UnsafeBufferPointer<Pattern>
}

struct AuthRecord {
  enum Method {
    /// `challenge` is the line of WWW-Authenticate.
    case basic(Unmanaged<PasswordTable>, Unmanaged<PasswordChecker>, challenge: Text)
    case forward(PoolSlot, target: Text, copy: UnsafeBufferPointer<Text>)
  }

  /// See `AuthConfiguration.identity`.
  let identity: UInt64
  let method: Method
  /// See `AuthConfiguration.copiesUser`.
  let copiesUser: Bool
}

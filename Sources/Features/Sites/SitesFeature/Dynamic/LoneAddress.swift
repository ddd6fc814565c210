// The address of a dynamic site that is the only site. Only the lookup program knows it.
// Nothing is stored, because an address from before a restart may belong to a stranger by now.

internal import Primitives

struct LoneAddress {
  private static let interval = TimeSpan.seconds(10)

  private let lookups = BackgroundJob<(AddressLookup, path: String)>()
  private var path: String?
  private var due: Instant?
  private var last: AddressLookup?

  /// Nil while the program fails, so that the records stay as they are.
  var address: IPAddress? { last?.address }

  var warning: String? {
    guard case .failed(let cause) = last else { return nil }
    return "the records at Route 53 cannot follow this site's address (dns.dynamic.lookup: \(cause))"
  }

  mutating func configure(lookup: String?) {
    if exchange(&path, with: lookup) != lookup { last = nil }
    due = nil
  }

  mutating func step(environment: ProgramEnvironment, now: Instant) {
    if let (result, used) = lookups.takeResult(), used == path { last = result }
    guard let path, lookups.isIdle, now >= due ?? now else { return }
    due = now + Self.interval
    lookups.start { (AddressLookup.run(path, family: .v4, fixed: [], environment: environment), path) }
  }
}

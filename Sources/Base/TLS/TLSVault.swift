// The certificates, keys and contexts of a balancer, for all its threads. Only handshakes take its locks, and nothing is parsed
// under one. The main thread makes contexts ahead of their use, because a long list of authorities would hold a worker up.

internal import COpenSSL
package import Control
internal import Glibc
internal import Synchronization

package final class TLSVault: Sendable {
  /// Parsed certificates with their keys, about 9 KiB each. Beyond it one gives way, and is parsed again when needed.
  private static let largestParsedCount = 4096
  private static let largestIntermediateCount = 256

  private enum Terms: Hashable {
    case listener(SecureListener.Terms)
    case server(ServerTLS)

    var paths: [String?] {
      switch self {
      case .listener(let terms): [terms.clients?.authorities, terms.clients?.revocations]
      case .server(let terms): [terms.authorities, terms.certificate]
      }
    }
  }

  private struct Prepared {
    let context: TLSContext?
    let clientPolicy: Int

    init(_ terms: Terms, _ files: [String: String]) {
      var policy = 0
      switch terms {
      case .server(let server): context = TLSContext(server, files: files)
      case .listener(let listener):
        context = TLSContext(listener, files: files)
        if let clients = listener.clients {
          policy = (terms.paths.map { $0.flatMap { files[$0] } } + ["\(clients.isRequired)"]).hashValue | 1
        }
      }
      clientPolicy = policy
    }
  }

  private let shelves = Mutex<[String: CertificateShelf]>([:])
  private let files = Mutex<[String: String]>([:])
  private let contexts = Mutex<[Terms: Prepared]>([:])
  private let parsed = Mutex(BoundedCache<UInt64, PEMContents?>(capacity: largestParsedCount))
  private let intermediates = Mutex(BoundedCache<[UInt8], Parsed>(capacity: largestIntermediateCount))

  package init() {}

  // MARK: The main thread

  /// True if authorities or the certificates for servers have changed.
  @discardableResult
  package func apply(_ update: TLSUpdate) -> Bool {
    shelves.withLock { shelves in
      for name in update.removedListeners { shelves[name] = nil }
      for (name, change) in update.listeners { shelves[name, default: CertificateShelf()].apply(change) }
    }
    var next = files.withLock { $0 }
    let changed = Set<String?>(update.files.filter { next[$0.key] != $0.value }.map(\.key))
    for path in update.removedFiles { next[path] = nil }
    next.merge(update.files) { $1 }
    files.withLock { $0 = next }
    let stale = contexts.withLock { $0.keys.filter { !changed.isDisjoint(with: $0.paths) } }
    for terms in stale { make(terms) }
    return !stale.isEmpty
  }

  /// Makes the contexts of a configuration, before any worker gets it. A context stays for good: removed servers may still need it.
  package func prepare(_ configuration: BalancerConfiguration) {
    let listeners = configuration.listeners.compactMap { SecureListener($0) }
    let wanted = Set(listeners.flatMap { [Terms.listener($0.terms), .listener($0.terms(for: ""))] })
    for terms in wanted where prepared(terms) == nil { make(terms) }
    prepare(configuration.pools)
  }

  /// The same for the servers and the checks of pools.
  package func prepare(_ pools: [PoolConfiguration]) {
    var wanted: Set<Terms> = []
    for pool in pools {
      for tls in pool.servers.map(\.tls) + [pool.discovery?.tls ?? pool.labelled?.tls]
      where tls != nil || pool.check.usesTLS == true {
        for one in [tls ?? ServerTLS(), pool.checked(tls)] { wanted.insert(.server(SecureServer(one).terms)) }
      }
    }
    for terms in wanted where prepared(terms) == nil { make(terms) }
  }

  /// Makes the context of a listener outside any balancer.
  package func prepare(_ listener: SecureListener) { make(.listener(listener.terms)) }

  private func make(_ terms: Terms) {
    let made = Prepared(terms, files.withLock { $0 })
    _ = contexts.withLock { $0.updateValue(made, forKey: terms) }
  }

  private func prepared(_ terms: Terms) -> Prepared? { contexts.withLock { $0[terms] } }

  // MARK: Any thread

  /// A session for a client that asks for `name`; nil if the listener has no usable certificate.
  package func accept(on listener: SecureListener, name: String, worker: Int, _ wire: TLSWire) -> TLSSession? {
    let (entries, keys): ([CertificateShelf.Entry], [[UInt8]]) = shelves.withLock { shelves in
      guard let shelf = shelves[listener.name] else { return ([], []) }
      let now = Int64(time(nil))
      let covering = shelf.covering(name, unixTime: now)
      if !covering.isEmpty { return (covering, shelf.ticketKeys) }
      return (shelf.fallback(unixTime: now), name.isEmpty ? shelf.ticketKeys : [])
    }
    let terms = listener.terms(for: name)
    guard let prepared = prepared(.listener(terms)), let context = prepared.context,
      let session = TLSSession(context, wire)
    else { return nil }
    guard let best = entries.firstIndex(where: { contents(of: $0, worker)?.show(in: session.ssl) == true }) else {
      session.deallocate()
      return nil
    }
    if best + 1 < entries.count {
      session.chooseLater(among: entries[best...].map { entry in { self.contents(of: entry, worker) } })
    }
    // A resumed session would skip the check of the client's certificate. In mode tcp a client may never read:
    // an unread ticket turns its close into a reset, which destroys its last bytes.
    if keys.isEmpty || !terms.isHTTP || terms.clients != nil {
      Tickets.forbid(session.ssl)
    } else {
      session.state.pointee.ticketKeys = keys
    }
    session.state.pointee.name = name
    session.state.pointee.clientPolicy = prepared.clientPolicy ^ listener.namesPolicy
    SSL_set_accept_state(session.ssl)
    return session
  }

  /// A session with a server, whose ClientHello lies on the wire; nil if a file of its terms is unusable.
  package func connect(to server: SecureServer, name: String? = nil, resumes: Bool, _ wire: TLSWire) -> TLSSession? {
    guard let context = prepared(.server(server.terms))?.context, let session = TLSSession(context, wire) else {
      return nil
    }
    guard server.address(session, as: name ?? server.name) else {
      session.deallocate()
      return nil
    }
    if resumes { server.resume(session, context) }
    SSL_set_connect_state(session.ssl)
    _ = session.shakeHands()
    return session
  }

  /// Numbers that change with the terms for clients' certificates: of the names that ask for one, and of the others.
  package func clientPolicies(of listener: SecureListener) -> (asked: Int, other: Int) {
    let asked = (prepared(.listener(listener.terms))?.clientPolicy ?? 0) ^ listener.namesPolicy
    return (asked, listener.clientNames == nil ? asked : listener.namesPolicy)
  }

  /// False while the listener, or a name that it orders by ACME, waits for its first certificate.
  package func isReady(_ listener: SecureListener, for name: String) -> Bool {
    shelves.withLock { shelves in
      guard let shelf = shelves[listener.name], shelf.hasHadCertificate else { return false }
      let forms: [String] = listener.ordersWildcards ? [name, "*" + name.drop { $0 != "." }] : [name]
      return !forms.contains(where: listener.orderedNames.contains)
        || forms.contains { shelf.securedNames?.contains($0) == true } || !shelf.covering(name, unixTime: 0).isEmpty
    }
  }

  /// Whether a certificate of the listener has exactly this name.
  package func hasCertificate(named name: String, on listener: String) -> Bool {
    shelves.withLock { $0[listener]?.lists(name) == true }
  }

  /// Nil if the listener has a certificate for none of the aliases. The other site may lack those for other hosts.
  package func name(for wanted: String, on way: ServerTLS.SharedWay) -> String? {
    shelves.withLock { shelves in
      guard let shelf = shelves[way.listener] else { return nil }
      func isCovered(_ name: String) -> Bool { shelf.lists(name) || shelf.lists("*" + name.drop { $0 != "." }) }
      return way.aliases.contains(wanted) && isCovered(wanted) ? wanted : way.aliases.first(where: isCovered)
    }
  }

  /// Nil if the listener orders no certificate for the name.
  package func thumbprint(of listener: SecureListener, for name: String) -> String? {
    listener.orderedNames.contains(name) ? shelves.withLock { $0[listener.name]?.thumbprint } : nil
  }

  private func contents(of entry: CertificateShelf.Entry, _ worker: Int) -> PEMContents? {
    // Threads that share an RSA key wait for its blinding lock.
    let key = entry.serial &+ UInt64(entry.certificate.isRSA ? worker : 0)
    if let known = parsed.withLock({ $0[key] }) { return known }
    let contents = PEMContents(entry.certificate.pem) { der in
      if let known = intermediates.withLock({ $0[der] }) { return known }
      guard let certificate = Parsed.certificate(der) else { return nil }
      intermediates.withLock { $0.insert(certificate, for: der) }
      return certificate
    }
    parsed.withLock { $0.insert(contents, for: key) }
    return contents
  }
}

/// A table in which the oldest entry gives way.
private struct BoundedCache<Key: Hashable, Value> {
  private let capacity: Int
  private var values: [Key: Value] = [:]
  private var order: [Key] = []
  private var oldest = 0

  init(capacity: Int) { self.capacity = capacity }

  subscript(key: Key) -> Value? { values[key] }

  mutating func insert(_ value: Value, for key: Key) {
    guard values.updateValue(value, forKey: key) == nil else { return }
    if order.count < capacity { return order.append(key) }
    values.removeValue(forKey: order[oldest])
    order[oldest] = key
    oldest = (oldest + 1) % capacity
  }
}

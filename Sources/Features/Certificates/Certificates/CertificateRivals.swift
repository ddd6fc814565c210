// The certificates of one listener, compared by name: which of them clients would trust most, and which expires last.

internal import APIModel
internal import Control

struct CertificateRivals {
  private let roots: KnownRoots
  private let now: Int64
  private var byName: [String: [CertificateFacts]] = [:]
  /// The highest trust among the valid certificates of each name. Empty for a single certificate, which needs no roots.
  private var mostTrust: [String: KnownRoots.Trust] = [:]
  /// By kind of key and name: the last expiry among the valid certificates that are not outranked.
  private var lastExpiry: [String?: [String: Int64]] = [:]
  /// By name: the expiry of its valid ACME certificate with a public root.
  private var orderedUntil: [String: Int64] = [:]
  /// The names of valid RSA certificates without a public root, and the wildcards that cover those names.
  private var lesserRSA: (names: Set<String>, covering: Set<String>) = ([], [])

  init(_ credentials: [Credential], roots: KnownRoots, now: Int64) {
    (self.roots, self.now) = (roots, now)
    for one in credentials {
      for name in one.facts.names { byName[name, default: []].append(one.facts) }
    }
    guard credentials.count > 1 else { return }
    let valid = credentials.filter { $0.facts.isValid(at: now) }
    for one in valid {
      let trust = roots.trust(in: one, at: now)
      for name in one.facts.names { mostTrust[name] = max(trust, mostTrust[name] ?? trust) }
      for name in one.facts.names where one.facts.isRSA && trust < .publicRoot {
        lesserRSA.names.insert(name)
        lesserRSA.covering.formUnion(APICertificate.names(covering: name))
      }
      for name in one.facts.names where one.isOrdered && trust == .publicRoot {
        orderedUntil[name] = one.facts.notAfter
      }
    }
    for one in valid {
      for name in one.facts.names where !isOutranked(one, for: name) {
        let expiry = max(one.facts.notAfter, lastExpiry[one.facts.keyKind]?[name] ?? 0)
        lastExpiry[one.facts.keyKind, default: [:]][name] = expiry
      }
    }
  }

  /// Whether the certificate gives way for this name: it is out of date beside a valid one, or a valid one is trusted more.
  func isOutranked(_ one: Credential, for name: String) -> Bool {
    guard let most = APICertificate.names(covering: name).compactMap({ mostTrust[$0] }).max() else { return false }
    guard one.facts.isValid(at: now) else { return true }
    // The clients of a private authority may trust no other, so a public wildcard does not replace its exact name.
    let trust = roots.trust(in: one, at: now)
    return trust < (trust == .privateRoot ? mostTrust[name] ?? trust : most)
  }

  /// Whether the certificate is about to expire, and an equally trusted one by ACME takes over this name.
  func isRelieved(_ one: Credential, for name: String) -> Bool {
    now >= one.reliefTime
      && APICertificate.names(covering: name).contains { orderedUntil[$0, default: 0] > one.facts.notAfter }
      && !one.isOrdered && roots.trust(in: one, at: now) == .publicRoot
      && !(one.facts.isRSA && hasLesserRSA(for: name))
  }

  /// ACME keys are ECDSA, so after a relief RSA-only clients could get the less trusted certificate.
  private func hasLesserRSA(for name: String) -> Bool {
    lesserRSA.covering.contains(name) || !lesserRSA.names.isDisjoint(with: APICertificate.names(covering: name))
  }

  /// A name of an expired certificate whose clients now get a less trusted one by ACME.
  func nameLeftUntrusted(by one: Credential) -> String? {
    guard one.facts.notAfter <= now else { return nil }
    return one.facts.names.first { name in
      APICertificate.names(covering: name).compactMap { mostTrust[$0] }.max() == .unknownACME
        && roots.trust(in: one, at: one.facts.notAfter - 1) > .unknownACME
    }
  }

  /// Whether the balancer prefers another certificate with this name and this kind of key, because it expires later.
  func isOutlived(_ facts: CertificateFacts, for name: String) -> Bool {
    lastExpiry[facts.keyKind]?[name] ?? 0 > facts.notAfter
  }

  /// Whether a certificate that is not served would add nothing: it is a copy or a predecessor of served ones.
  func makeRedundant(_ facts: CertificateFacts) -> Bool {
    func replaces(_ rival: CertificateFacts) -> Bool {
      let isAsGood = rival.keyKind == facts.keyKind && (facts.isSelfSigned || !rival.isSelfSigned)
      return rival.notAfter >= facts.notAfter && (isAsGood || facts.notAfter <= now)
    }
    return !facts.names.isEmpty && facts.names.allSatisfy { byName[$0]?.contains(where: replaces) == true }
  }
}

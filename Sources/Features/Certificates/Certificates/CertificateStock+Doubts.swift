// Findings that only `check` and `reload` mention: hosts without a certificate, and unusable files under `acme`.

internal import APIModel
package import Control
internal import DNSClient
internal import Kernel
internal import Primitives

extension CertificateStock {
  /// Reads and checks everything, however long that takes.
  package static func findings(_ listeners: [ListenerConfiguration], _ pools: [PoolConfiguration])
    -> [CertificateFinding]
  {
    let now = Clock.unixNanoseconds / 1_000_000_000
    var stock = CertificateStock(uses: CertificateUse.all(listeners, pools, stateDirectory: nil))
    stock.look(now: now, budget: .nanoseconds(.max))
    let survey = CertificateSurvey(stock, now: now)
    // A listener whose files are at fault needs no second message.
    let explained = Set(survey.findings.filter(\.isError).map(\.subject))
    return survey.findings.filter { $0.kind != .bare || !explained.contains($0.subject) }
      + stock.doubts(listeners, survey)
  }

  package func doubts(_ listeners: [ListenerConfiguration], _ survey: CertificateSurvey) -> [CertificateFinding] {
    listeners.flatMap { Self.uncoveredHosts(of: $0, survey) } + listeners.compactMap(Self.unusableAuthorities)
      + listeners.flatMap(Self.unusableACMEFiles)
  }

  private static func uncoveredHosts(of listener: ListenerConfiguration, _ survey: CertificateSurvey)
    -> [CertificateFinding]
  {
    let served = survey.material.listeners[listener.name]?.certificates.values.flatMap(\.names)
    let names = Set(listener.tls?.acme?.names ?? []).union(served ?? [])
    guard !names.isEmpty else { return [] }
    let use = CertificateUse(purpose: .listener, owner: listener.name, place: .init(path: "", kind: .served))
    let remedy = listener.tls?.acme == nil ? "add one to tls.certificates" : "add it to tls.acme.names"
    let hosts = Set(listener.routes.flatMap { $0.match.hosts + $0.match.serverNames })
    return hosts.union(listener.tls?.clients?.names ?? []).sorted().compactMap { host in
      // A route for a whole domain may be meant for just those of its names that have certificates.
      let isCovered =
        host.hasPrefix("*.")
        ? names.contains { $0.hasSuffix(host.dropFirst()) }
        : APICertificate.names(covering: host.filter { $0 != "[" && $0 != "]" }).contains(where: names.contains)
      // A wildcard certificate also covers a misspelt name, which leaves the intended host unprotected.
      if isCovered, !host.hasPrefix("*."), !hosts.contains(host), !names.contains(host) {
        return CertificateFinding(
          .doubt, use,
          .init(
            "no route or certificate lists \(host), which is used in tls.client_names",
            "check the spelling, because only hosts in that list require a client certificate; if the name is correct, add a route for it"
          ))
      }
      let user = hosts.contains(host) ? "a route" : "tls.client_names"
      return isCovered
        ? nil
        : CertificateFinding(.doubt, use, .init("no certificate covers \(host), which is used in \(user)", remedy))
    }
  }

  private static func unusableACMEFiles(of listener: ListenerConfiguration) -> [CertificateFinding] {
    guard let acme = listener.tls?.acme else { return [] }
    var faults: [CertificateFault] = []
    if let path = acme.binding?.keyFile {
      do { _ = try BindingKey.read(path) } catch { faults.append(error) }
    }
    let cause: String? =
      switch acme.dns?.provider {
      case .update(_, let path): ZoneUpdate.faultOfKey(at: path, setting: "acme.dns.key")
      case .program(let path): Files.faultOfProgram(path).map { "cannot run \(path): \($0)" }
      case .hosted(let provider): ZoneUpdate.faultOfSecret(of: provider, section: "acme.dns")
      case .sites, nil: nil
      }
    if let cause { faults.append(.init("acme.dns: \(cause)")) }
    let use = CertificateUse(purpose: .listener, owner: listener.name, place: .init(path: "", kind: .ordered))
    return faults.map { CertificateFinding(.doubt, use, $0) }
  }

  private static func unusableAuthorities(of listener: ListenerConfiguration) -> CertificateFinding? {
    guard let path = listener.tls?.acme?.authorities else { return nil }
    do { _ = try CredentialReader().authorities(path) } catch {
      let use = CertificateUse(purpose: .listener, owner: listener.name, place: .init(path: path, kind: .authorities))
      return CertificateFinding(
        .doubt, use, .init("acme.ca: " + error.cause, error.remedy ?? "correct the path, or every ACME order fails"))
    }
    return nil
  }
}

extension [CertificateFinding] {
  /// At most `limit` lines, and one that counts the rest.
  package func lines(limit: Int = 10) -> [String] {
    prefix(limit).map(\.description) + (count > limit ? ["and \(count - limit) more certificate problems"] : [])
  }
}

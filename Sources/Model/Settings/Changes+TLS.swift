// Changes of `tls:` in the keys of the file, because the model's own names differ from them.

internal import Control
internal import Primitives

extension Changes {
  /// Returns nil unless one of the values is the TLS of a listener or a server.
  static func tls(_ path: String, _ before: Any, _ after: Any) -> [String]? {
    switch (keys(of: before), keys(of: after)) {
    case (nil, nil): return nil
    case (nil, _): return ["\(path) no → yes"]
    case (_, nil): return ["\(path) yes → no"]
    case (let old?, let new?):
      let names = [before, after].map { Set(($0 as? ListenerTLS)?.acme?.names ?? []) }
      return zip(old, new).flatMap { differences("\(path).\($0.key)", $0.value ?? "", $1.value ?? "") }
        + names[0].subtracting(names[1]).sorted().map { "\(path).acme.names: \($0) is removed" }
        + names[1].subtracting(names[0]).sorted().map { "\(path).acme.names: \($0) is new" }
    }
  }

  private static func keys(of value: Any) -> KeyValuePairs<String, String?>? {
    if let tls = value as? ServerTLS {
      return [
        "verify": tls.verifies ? "yes" : "no", "name": tls.followsHost ? "{host}" : tls.name,
        "ca": tls.authorities ?? "system",
        "certificate": tls.certificate, "ciphers": tls.ciphers?.v12, "ciphersuites": tls.ciphers?.v13,
      ]
    }
    guard let tls = value as? ListenerTLS else { return nil }
    var entries = tls.paths
    if tls.acme != nil { entries.insert("acme", at: tls.acmePosition) }
    let source = entries.isEmpty ? "auto" : entries.joined(separator: ", ")
    let (dns, binding) = (tls.acme?.dns, tls.acme?.binding)
    let (timeout, delay) = (dns.map { Quantities.text($0.timeout) }, dns.map { Quantities.text($0.delay) })
    func word(_ flag: Bool?) -> String? { flag.map { $0 ? "yes" : "no" } }
    let demand = tls.clients.map { $0.isRequired ? "required" : "optional" }
    return [
      "certificates": source, "acme.contact": tls.acme?.contact, "acme.directory": tls.acme?.directory,
      "acme.ca": tls.acme?.authorities, "ports": "\(tls.ports)", "redirect": tls.redirects ? "yes" : "no",
      "hsts": tls.hsts.map(Quantities.longText) ?? "no", "min_version": tls.minimumVersion.rawValue,
      "client_ca": tls.clients?.authorities, "client_auth": demand, "client_crl": tls.clients?.revocations,
      "client_names": tls.clients?.names?.joined(separator: ", "), "ciphers": tls.ciphers?.v12,
      "ciphersuites": tls.ciphers?.v13, "acme.eab.id": binding?.id, "acme.eab.key": binding?.keyFile,
      "acme.dns": dns?.provider.description, "acme.dns.key": dns?.provider.keyFile, "acme.dns.timeout": timeout,
      "acme.dns.delay": delay, "acme.dns.check": word(dns?.checks), "acme.dns.resolver": dns?.resolver?.description,
      "acme.dns.wildcards_only": word(dns?.isForWildcardsOnly),
    ]
  }
}

// `tls:` of listeners, pools and servers. Only the words are checked here; the room Certificates opens the files that they name.

internal import APIModel
import Control
import Primitives

extension Reader {
  private static let maximumCertificatePaths = 1024
  private static let maximumACMENames = 1000
  private static let longestHSTSDays: Int64 = 3650
  private static let folderExample = "/etc/afloat/certificates"
  private static let acmeShape = "{contact: admin@example.org, names: [www.example.org]}"
  private static let listenerTLSKeys = Keys(
    ["certificates", "acme", "ports", "redirect", "hsts", "min_version", "client_ca", "client_auth", "client_crl"])

  // MARK: Listeners

  func listenerTLS(_ field: Field, of listener: ListenerConfiguration) -> ListenerTLS? {
    if isNo(field) { return nil }
    guard let fields = self.fields(field, Self.listenerTLSKeys, shape: "{certificates: \(Self.folderExample)}") else {
      return nil
    }
    let source = required(fields, "certificates", "a directory, a list of files, or acme") { self.source($0, fields) }
    var tls = ListenerTLS(certificates: source ?? .paths([]))
    tls.ports = ports(fields, usual: tls.ports, bound: listener.bind.map(\.port))
    if listener.mode == .tcp {
      refuseHTTPOnly(fields, ["redirect", "hsts"])
      tls.redirects = false
    } else {
      tls.redirects = flag(fields["redirect"]) ?? true
      tls.hsts = fields["hsts"].flatMap { hsts($0) }
    }
    tls.minimumVersion = minimumVersion(fields["min_version"])
    tls.clients = clients(fields)
    let plain = listener.bind.first { !tls.ports.contains($0.port) }
    if let plain, tls.clients?.isRequired == true, !tls.redirects {
      let effect = listener.mode == .tcp ? "resets every connection" : "responds with 403"
      remarks.append(
        "listener \"\(listener.name)\" requires client certificates, so its plain port \(plain.port) \(effect) "
          + "(add the port to `tls.ports`, or remove it from `bind`)")
    }
    return source == nil ? nil : tls
  }

  /// An authority asks by plain HTTP, so each name needs a listener that can answer. `places`: each listener's `tls:`.
  func checkChallengePorts(_ listeners: [ListenerConfiguration], places: [String: Field]) {
    let answering = listeners.filter { listener in
      listener.mode == .http && listener.bind.contains { listener.tls?.ports.contains($0.port) == false }
    }
    let answered = Set(answering.flatMap { $0.tls?.acme?.names ?? [] })
    for listener in listeners {
      guard let name = listener.tls?.acme?.names.first(where: { !answered.contains($0) }),
        let field = places[listener.name]
      else { continue }
      add(
        field.keyPosition,
        "\(field.path): the ACME CA verifies \(name) over plain HTTP, but this listener has no plain HTTP port",
        listener.mode == .http
          ? "add \"*:80\" to its bind" : "list the name in acme.names of an http listener too, or use certificate files"
      )
    }
  }

  func remarkOnDoubleTLS(_ listeners: [ListenerConfiguration], _ pools: [PoolConfiguration]) {
    for listener in listeners where listener.mode == .tcp && listener.tls == nil {
      let routes = listener.routes.filter { $0.match.serverNames != nil }
      for pool in pools where routes.contains(where: { $0.action == .pool(pool.name) }) {
        let common = pool.discovery?.tls ?? pool.labelled?.tls
        guard common != nil || pool.servers.contains(where: { $0.tls != nil }) else { continue }
        remarks.append(
          "listener \"\(listener.name)\" passes TLS through to pool \"\(pool.name)\", which wraps it in TLS again "
            + "(remove `tls` from the pool; to test the servers' TLS handshake, use `check: tls`)")
      }
    }
  }

  func isNo(_ field: Field) -> Bool { ["no", "false", "off", "none"].contains(field.word?.lowercased()) }

  private func source(_ field: Field, _ fields: Fields) -> ListenerTLS.Source? {
    if field.text == "acme" { return required(fields, "acme", Self.acmeShape) { acme($0) }.map { .acme($0) } }
    let paths = certificatePaths(field)
    if paths != nil, let acme = fields["acme"] {
      add(
        acme.keyPosition, "\(acme.path) has no meaning with certificate files",
        "write `certificates: acme`, or remove the `acme` section"
      )
    }
    return paths.map { .paths($0) }
  }

  func certificatePaths(_ field: Field) -> [String]? {
    distinct(field, atMost: Self.maximumCertificatePaths, item: Self.folderExample) { certificatePath($0) }
  }

  private func certificatePath(_ field: Field) -> String? {
    let text = field.text ?? ""
    let name = text.split(separator: "/").last ?? ""
    if text.lowercased() == "acme" {
      add(
        field.position, "\(field.path): the keyword `acme` must be in lower case and cannot be part of a list",
        "write `certificates: acme`, or ./\(text) for a directory of that name")
      return nil
    }
    // Tools name the files and folders of wildcard certificates like `*.example.org`.
    if text.contains("/*/") || (name.contains("*") && name.split(separator: ".").count < 3) {
      add(field.position, "\(field.path) does not support wildcards", "name the directory, or list the files")
      return nil
    }
    return tlsPath(field, for: .listener, example: Self.folderExample)
  }

  private func tlsPath(_ field: Field, for use: APICertificate.Use?, example: String) -> String? {
    guard let text = self.text(field, "a path", example: example) else { return nil }
    guard text.utf8.count < 4096, !text.utf8.contains(where: { $0 < 32 }), !text.contains("-----") else {
      // The text may be a pasted key, which must not appear in a message.
      add(field.position, "\(field.path) is not a path", "name a file, for instance \(example)")
      return nil
    }
    guard !text.hasPrefix("file:") else {
      add(field.position, "\(field.path) must be a plain path", "remove the `file:` prefix")
      return nil
    }
    var path = LoadedConfiguration.resolve(text, besides: file)
    while path.count > 1, path.hasSuffix("/") { path.removeLast() }
    if let use, tlsPositions[path]?[use] == nil { tlsPositions[path, default: [:]][use] = field.position }
    return path
  }

  /// One value or a list of them, in order and without repetitions.
  func distinct<Value: Hashable>(
    _ field: Field, atMost limit: Int, item: String, _ read: (Field) -> Value?
  ) -> [Value]? {
    guard let items = list(field, orOne: true, item: item) else { return nil }
    guard (1...limit).contains(items.count) else {
      add(
        field.position, "\(field.path) has \(items.count) entries",
        "it must have from 1 to \(limit), for instance [\(item)]")
      return nil
    }
    let values = items.compactMap(read)
    var seen: Set<Value> = []
    return values.count == items.count ? values.filter { seen.insert($0).inserted } : nil
  }

  /// `bound` is empty after a problem with `bind`.
  private func ports(_ fields: Fields, usual: [UInt16], bound: [UInt16]) -> [UInt16] {
    guard let field = fields["ports"] else {
      if let last = bound.last, !usual.allSatisfy(bound.contains) {
        add(
          fields.position, "\(fields.path): TLS uses port 443 by default, but the listener does not bind that port",
          "add \"*:443\" to `bind`" + (last == 80 ? "" : ", or write `ports: [\(last)]` under `tls`"))
      }
      return usual
    }
    let ports = distinct(field, atMost: Self.maximumBindsPerListener, item: "443") { item -> UInt16? in
      guard let port = integer(item, 1...65_535).map(UInt16.init) else { return nil }
      if !bound.isEmpty, !bound.contains(port) {
        let known = Set(bound).sorted().map(String.init).joined(separator: ", ")
        add(
          item.position, "\(field.path): the listener does not bind port \(port)",
          "add \"*:\(port)\" to `bind`, or choose from \(known)")
      }
      return port
    }
    return ports ?? usual
  }

  private func hsts(_ field: Field) -> TimeSpan? {
    if isNo(field) { return nil }
    guard let seconds = field.text.flatMap(Quantities.longSeconds), seconds <= Self.longestHSTSDays * 86_400 else {
      add(
        field.position,
        "\(field.path) must be `no` or a duration up to \(Self.longestHSTSDays)d, not \(field.value.kind)",
        "this is how long browsers will use only HTTPS, for instance 365d; units are s, m, h, d")
      return nil
    }
    return .seconds(seconds)
  }

  private func minimumVersion(_ field: Field?) -> TLSVersion {
    guard let field else { return .v12 }
    if let version = field.text.flatMap(TLSVersion.init) { return version }
    add(
      field.position, "\(field.path) cannot be \(field.value.kind)", "write 1.2 or 1.3; older versions are not offered")
    return .v12
  }

  private func clients(_ fields: Fields) -> ListenerTLS.Clients? {
    guard let authorities = fields["client_ca"] else {
      for field in ["client_auth", "client_crl"].compactMap({ fields[$0] }) {
        add(field.keyPosition, "\(field.path) needs client_ca", "add the file of the CA that signs client certificates")
      }
      return nil
    }
    var clients = ListenerTLS.Clients(
      authorities: tlsPath(authorities, for: .clientAuthorities, example: "/etc/afloat/clients.pem") ?? "")
    clients.isRequired = choice(fields["client_auth"], ["required": true, "optional": false]) ?? true
    clients.revocations = fields["client_crl"].flatMap {
      tlsPath($0, for: .clientRevocations, example: "/etc/afloat/clients.crl")
    }
    return clients
  }

  // MARK: ACME

  private func acme(_ field: Field) -> ACMEConfiguration? {
    guard let fields = self.fields(field, Keys(["contact", "names", "directory", "ca"]), shape: Self.acmeShape) else {
      return nil
    }
    let contact = required(fields, "contact", "a contact mail address for the ACME CA") { mailAddress($0) }
    let names = required(fields, "names", "for instance [www.example.org]") {
      distinct($0, atMost: Self.maximumACMENames, item: "www.example.org") { orderedName($0) }
    }
    var acme = ACMEConfiguration(contact: contact ?? "", names: names ?? [])
    if let field = fields["directory"], let url = text(field, "a URL", example: acme.directory) {
      let rest = url.dropFirst("https://".count)
      if !url.hasPrefix("https://") || rest.first ?? "/" == "/" || !HTTPWords.isVisible(url) || url.utf8.count > 1024 {
        add(
          field.position, "\(field.path): \"\(url.abbreviated)\" is not an https URL", "for instance \(acme.directory)")
      }
      acme.directory = url
    }
    acme.authorities = fields["ca"].flatMap { tlsPath($0, for: nil, example: "/etc/afloat/acme-ca.pem") }
    return contact == nil || names == nil ? nil : acme
  }

  /// Returns the address without `mailto:`.
  private func mailAddress(_ field: Field) -> String? {
    guard let text = self.text(field, "a mail address", example: "admin@example.org") else { return nil }
    let address = text.hasPrefix("mailto:") ? String(text.dropFirst("mailto:".count)) : text
    let parts = address.split(separator: "@", omittingEmptySubsequences: false)
    guard parts.count == 2, HTTPWords.isToken(String(parts[0])), parts[0].count <= 64, HostName.isValid(parts[1]) else {
      wrongType(field, "a mail address", example: "admin@example.org")
      return nil
    }
    return address
  }

  private func orderedName(_ field: Field) -> String? {
    guard let text = self.text(field, "a host name", example: "www.example.org") else { return nil }
    let subject = "\(field.path): \"\(text.abbreviated)\""
    if text.hasPrefix("*") {
      add(
        field.position,
        "\(subject) is a wildcard, which needs the ACME DNS challenge; Afloat supports only the HTTP challenge",
        "use certificate files, or list each name")
    } else if !text.allSatisfy(\.isASCII) {
      add(field.position, "\(subject) is not ASCII", "write its xn-- form, which the program idn2 prints")
    } else if !HostName.isValid(text) || text.contains("_") {
      add(field.position, "\(subject) is not a host name that a CA can certify", "for instance www.example.org")
    } else {
      return Self.certifiedName(text)
    }
    return nil
  }

  /// Certificates and SNI hold names in lower case and without a final dot.
  private static func certifiedName(_ name: some StringProtocol) -> String {
    name.dropLast(name.hasSuffix(".") ? 1 : 0).lowercased()
  }

  // MARK: Servers

  /// Reads `yes`, `no` or a map. The keys of a server replace those of its pool, `inherited`, one by one.
  func serverTLS(_ field: Field?, inherited: ServerTLS? = nil) -> ServerTLS? {
    guard let field else { return inherited }
    if isNo(field) { return nil }
    var tls = inherited ?? ServerTLS()
    if ["yes", "true", "on"].contains(field.word?.lowercased()) { return tls }
    let shape = "yes, no or {name: app.example, ca: /etc/afloat/servers.pem}"
    guard let fields = self.fields(field, Keys(["verify", "name", "ca", "certificate"]), shape: shape) else {
      return nil
    }
    tls.verifies = flag(fields["verify"]) ?? tls.verifies
    if let field = fields["name"], let name = text(field, "a host name", example: "app.example") {
      if !HostName.isValid(name), IPAddress(name) == nil { wrongType(field, "a host name", example: "app.example") }
      tls.name = Self.certifiedName(name)
    }
    if let field = fields["ca"] {
      tls.authorities =
        field.word == "system" ? nil : tlsPath(field, for: .serverAuthorities, example: "/etc/afloat/servers.pem")
      if !tls.verifies { remarks.append("\(field.path) has no effect with verify: no") }
    }
    if let field = fields["certificate"] {
      tls.certificate = tlsPath(field, for: .serverCertificate, example: "/etc/afloat/balancer.pem")
    }
    return tls
  }

  /// Fills in the name where the file gives none. `host` may have a port.
  static func naming(_ tls: ServerTLS?, after host: String?) -> ServerTLS? {
    guard var named = tls, named.name == nil, let name = host?.prefix(while: { $0 != ":" }), HostName.isValid(name)
    else { return tls }
    named.name = certifiedName(name)
    return named
  }
}

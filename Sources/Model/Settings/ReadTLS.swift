// `tls:` of listeners, pools and servers. Only the words are checked here; the room Certificates opens the files that they name.

internal import APIModel
import Control
import Primitives

extension Reader {
  private static let maximumCertificatePaths = 1024
  private static let maximumClientNames = 1000
  private static let longestHSTSDays: Int64 = 3650
  private static let folderExample = "/etc/afloat/certificates"
  private static let listenerTLSKeys = Keys(
    [
      "certificates", "acme", "ports", "redirect", "hsts", "min_version", "client_ca", "client_auth", "client_crl",
      "client_names", "ciphers", "ciphersuites",
    ])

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
      refuseHTTPOnly(fields, ["client_names"], remedy: "give these names a listener of their own, or use mode: http")
      tls.redirects = false
    } else {
      tls.redirects = flag(fields["redirect"]) ?? true
      tls.hsts = fields["hsts"].flatMap { hsts($0) }
    }
    tls.minimumVersion = minimumVersion(fields["min_version"])
    tls.clients = clients(fields)
    tls.ciphers = ciphers(fields, needsECDSA: tls.acme != nil)
    let plain = listener.bind.first { !tls.ports.contains($0.port) }
    if let plain, tls.clients?.isRequired == true, tls.clients?.names == nil, !tls.redirects {
      let effect = listener.mode == .tcp ? "resets every connection" : "responds with 403"
      remarks.append(
        "listener \"\(listener.name)\" requires client certificates, so its plain port \(plain.port) \(effect) "
          + "(add the port to `tls.ports`, or remove it from `bind`)")
    }
    return source == nil ? nil : tls
  }

  func remarkOnDoubleTLS(_ listeners: [ListenerConfiguration], _ pools: [PoolConfiguration]) {
    for listener in listeners where listener.mode == .tcp && listener.tls == nil {
      let used: Set<String> = Set(listener.routes.filter(\.match.testsServerName).flatMap(\.shares.pools))
      for pool in pools where used.contains(pool.name) {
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
    // No path is empty, so the empty text can stand for the keyword.
    let entries = distinct(field, atMost: Self.maximumCertificatePaths, item: Self.folderExample) {
      $0.text == "acme" ? "" : certificatePath($0)
    }
    guard var paths = entries else { return nil }
    if let position = paths.firstIndex(of: "") {
      paths.remove(at: position)
      guard let acme = required(fields, "acme", Self.acmeShape, { self.acme($0) }) else { return nil }
      return paths.isEmpty ? .acme(acme) : .both(acme, paths: paths, position: position)
    }
    if let acme = fields["acme"] {
      add(
        acme.keyPosition, "\(acme.path) has no effect when the listener uses only certificate files",
        "write `certificates: acme` or `certificates: [acme, PATH]`, or remove the `acme` section"
      )
    }
    return .paths(paths)
  }

  func certificatePaths(_ field: Field) -> [String]? {
    distinct(field, atMost: Self.maximumCertificatePaths, item: Self.folderExample) { certificatePath($0) }
  }

  private func certificatePath(_ field: Field) -> String? {
    let text = field.text ?? ""
    let name = text.split(separator: "/").last ?? ""
    if text.lowercased() == "acme" {
      add(
        field.position, "\(field.path): the keyword `acme` must be in lower case, and works only in listeners",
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

  func tlsPath(_ field: Field, for use: APICertificate.Use?, example: String) -> String? {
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
      for field in ["client_auth", "client_crl", "client_names"].compactMap({ fields[$0] }) {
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
    clients.names = fields["client_names"].flatMap {
      distinct($0, atMost: Self.maximumClientNames, item: "admin.example.org") { clientName($0) }
    }
    return clients
  }

  private func clientName(_ field: Field) -> String? {
    guard let name = field.text, HostName.isValid(name.dropFirst(name.hasPrefix("*.") ? 2 : 0)) else {
      wrongType(field, "a host name", example: "admin.example.org or \"*.internal.example.org\"")
      return nil
    }
    return Self.certifiedName(name)
  }

  /// Certificates and SNI hold names in lower case and without a final dot.
  static func certifiedName(_ name: some StringProtocol) -> String {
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
    let keys = Keys(["verify", "name", "ca", "certificate", "ciphers", "ciphersuites"])
    guard let fields = self.fields(field, keys, shape: shape) else { return nil }
    tls.verifies = flag(fields["verify"]) ?? tls.verifies
    tls.ciphers = ciphers(fields, inherited: tls.ciphers)
    if let field = fields["name"] { tlsName(field, &tls) }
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

  private func tlsName(_ field: Field, _ tls: inout ServerTLS) {
    let shape = "{template: \"{host}\"}"
    if case .mapping(let pairs) = field.value.content {
      guard pairs.count == 1, pairs[0].key == "template", case .scalar("{host}", _) = pairs[0].value.content else {
        return add(field.position, "\(field.path) allows only one template", "write \(shape), or a host name")
      }
      tls.followsHost = true
    } else if let name = text(field, "a host name", example: "app.example") {
      if !HostName.isValid(name), IPAddress(name) == nil {
        wrongType(field, "a host name", example: name.contains("{") ? shape : "app.example")
      }
      (tls.name, tls.followsHost) = (Self.certifiedName(name), false)
    }
  }

  /// Fills in the name where the file gives none. `host` may have a port.
  static func naming(_ tls: ServerTLS?, after host: String?) -> ServerTLS? {
    guard var named = tls, named.name == nil, let name = host?.prefix(while: { $0 != ":" }), HostName.isValid(name)
    else { return tls }
    named.name = certifiedName(name)
    return named
  }
}

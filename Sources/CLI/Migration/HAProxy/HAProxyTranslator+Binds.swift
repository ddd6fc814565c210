// `bind` lines: addresses, ports and TLS. A bind whose restriction cannot be kept is left out.

import Primitives

struct Bind {
  /// Afloat's limit for a listener.
  static let maximumPorts = 1024

  var host: String
  var ports: ClosedRange<Int>
  var acceptsProxy = false
  var tls: Mapping?
  /// `proto h2` without TLS.
  var takesPlainHTTP2 = false
  /// By `alpn`; nil without TLS or that option.
  var offersHTTP2: Bool?

  var yaml: YAML {
    let range = ports.count == 1 ? "\(ports.lowerBound)" : "\(ports.lowerBound)-\(ports.upperBound)"
    let address = YAML.text(host.withPort(range))
    let everybody = YAML.list([.text("0.0.0.0/0"), .text("::/0")])
    return acceptsProxy
      ? .map(Mapping(["address": address, "proxy_protocol": "yes", "proxy_from": everybody])) : address
  }

  static func ports(_ text: String) -> ClosedRange<Int>? {
    let ends = text.parts("-")
    guard ends.count <= 2, let first = ends[0].port, let last = ends.last?.port, first <= last,
      last - first < maximumPorts
    else { return nil }
    return first...last
  }
}

extension HAProxyTranslator {
  func binds(of frontend: Section, isHTTP: Bool) -> [Bind] {
    // Before version 1.6 an address could follow the section's name.
    let lines =
      (frontend.head[2].contains(":") ? [(frontend.head, 2)] : []) + frontend.all("bind").map { ($0, 1) }
    return lines.flatMap { line, place -> [Bind] in
      let options = Options([(line, place + 1)])
      if options.has("interface") || options.has("namespace") {
        line.note(
          .closed,
          "Afloat binds addresses, not interfaces, so this bind is left out. Bind to the interface's IP address instead."
        )
        return []
      }
      let tls = options.has("ssl") ? tls(options, line, isHTTP: isHTTP) : nil
      if options.has("ssl"), tls == nil { return [] }
      defer { options.noteTheRest() }
      let offersHTTP2 = tls == nil ? nil : offersHTTP2(options, line, isHTTP: isHTTP)
      return line[place].parts(",").flatMap { text -> [Bind] in
        if text.hasPrefix("quic4@") || text.hasPrefix("quic6@") {
          line.note(
            .incomplete, "This bind is left out: Afloat has no HTTP/3. Remove any Alt-Svc header that advertises it.")
          return []
        }
        guard let address = SocketAddress(text), let ports = Bind.ports(address.port), tls == nil || ports.count <= 16,
          let host = ["*": "*", "localhost": "127.0.0.1"][address.host] ?? IPAddress(address.host)?.description
        else {
          line.note(
            .incomplete,
            "Afloat cannot listen on \(text): a bind needs an IP address and at most "
              + "\(tls == nil ? Bind.maximumPorts : 16) TCP ports. "
              + "Correct the address or split the port range, and import again.")
          return []
        }
        // Linux gives IPv4 clients to a socket on `::` too, unless they have one of their own.
        _ = options.has("v4v6")
        let isDual = !options.has("v6only") && host == "::" && !wildcardPorts.contains(address.port)
        return (isDual ? ["*", host] : [host]).filter { draft.claim($0, ports, for: line) }
          .map {
            Bind(
              host: $0, ports: ports, acceptsProxy: options.has("accept-proxy"), tls: tls,
              takesPlainHTTP2: tls == nil && options["proto"] == "h2", offersHTTP2: offersHTTP2)
          }
      }
    }
  }

  private func offersHTTP2(_ options: Options, _ line: Directive, isHTTP: Bool) -> Bool? {
    let protocols = options.has("no-alpn") ? [] : options["alpn"]?.parts(",")
    if !isHTTP, protocols?.isEmpty == false {
      line.note(
        protocols == ["http/1.1"] ? .changed : .incomplete,
        "`alpn` is ignored, because a listener in mode tcp does not negotiate ALPN. "
          + "For HTTP/2 or gRPC, set `mode: http` in the listener and `protocol: h2` in the pool.")
    } else if isHTTP, protocols == nil {
      line.note(
        .changed,
        "Clients can now use HTTP/2 on this port. Without `alpn`, "
          + "HAProxy before version 2.8 offered them only HTTP/1.1. To turn HTTP/2 off, set `http2: no` in the listener."
      )
    }
    return protocols?.contains("h2")
  }

  /// `side` is `bind` or `server`.
  func ciphers(_ options: Options, side: String) -> Mapping {
    var keys = Mapping()
    for key in ["ciphers", "ciphersuites"] {
      let common = global.take("ssl-default-\(side)-\(key)")
      guard let list = options[key] ?? common?[1] else { continue }
      if list.hasPrefix("PROFILE=") {
        (options.all(key).last?.line ?? common)?.note(
          .changed, "Afloat's default ciphers replace the system's profile. To choose others, set `tls.\(key)`.")
      } else {
        keys[key] = .text(list)
      }
    }
    return keys
  }

  private func tls(_ options: Options, _ line: Directive, isHTTP: Bool) -> Mapping? {
    guard let list = CertificateList(options, line, draft), let (demand, names) = list.clients(isHTTP: isHTTP) else {
      line.note(
        .closed,
        "This bind is left out: its crt-list is unreadable, or its `verify` options do not fit `tls.client_names`. "
          + "That key needs mode http, one CA, SNI filters on the entries that verify, and a first entry that does not."
      )
      return nil
    }
    let paths = list.files.flatMap {
      $0.hasPrefix("@") ? stored($0) : bundle(path($0, base: "crt-base", for: line), for: line)
    }
    for words in paths.flatMap({ draft.surroundings.unservedCertificates[$0] ?? [] }) {
      line.note(.incomplete, "HAProxy may serve a certificate that Afloat does not: \(words).")
    }
    // HAProxy finds a key beside its certificate by itself.
    let keys = paths.map { $0 + ".key" }.filter { draft.read($0, for: line) != nil }
    var tls = Mapping(["certificates": .oneOrList((paths + keys).distinct)])
    tls.merge(ciphers(options, side: "bind"))
    let (verify, authorities) = (demand.verify, demand.authorities)
    guard !paths.isEmpty, verify == "none" || authorities != nil else {
      line.note(
        .closed,
        "This bind is left out, because it has "
          + "\(paths.isEmpty ? "`ssl` but no certificate" : "`verify` but no ca-file"). Add that file, and import again."
      )
      return nil
    }
    let common = global.all("ssl-default-bind-options").flatMap(\.words)
    if common.contains("strict-sni") { line.note(.open, Advice.on(option: "strict-sni", of: line).text) }
    let oldest = options["ssl-min-ver"] ?? common.value(after: "ssl-min-ver")
    if oldest == "TLSv1.3"
      || (common + line.words).contains(where: { $0.isOne(of: "force-tlsv13 no-tlsv12") })
    {
      tls["min_version"] = "1.3"
    } else {
      line.note(
        oldest?.isOne(of: "SSLv3 TLSv1.0 TLSv1.1") == true ? .incomplete : .changed,
        "Old clients can no longer connect if they need TLS before 1.2"
          + (tls["ciphers"] == nil ? ", a CBC cipher or RSA key exchange. `tls.ciphers` can allow such ciphers." : "."))
    }
    if verify != "none", let authorities {
      if isHTTP {
        line.note(
          .changed,
          "`verify` becomes `tls.client_auth`. Servers now also get the client's certificate in the Client-Cert header, "
            + "and a request gets 421 if its Host differs from the SNI name of its TLS connection.")
      }
      let file = path(authorities, base: "ca-base", for: line)
      if draft.surroundings.names(file) != nil {
        line.note(
          .incomplete,
          "\(file) is a directory, but `tls.client_ca` must be a file. Concatenate the CA certificates into one file.")
      }
      tls["client_ca"] = .text(file)
      tls["client_auth"] = verify == "optional" ? "optional" : "required"
      tls["client_names"] = names.isEmpty ? nil : .list(names.map(YAML.text))
      tls["client_crl"] = demand.revocations.map { .text(path($0, base: "ca-base", for: line)) }
    }
    return tls
  }

  /// HAProxy takes `site.pem.rsa` and `site.pem.ecdsa` for a `site.pem` that does not exist.
  private func bundle(_ path: String, for line: Directive) -> [String] {
    let parts = [".ecdsa", ".rsa"].map { path + $0 }.filter { draft.read($0, for: line) != nil }
    return parts.isEmpty || draft.read(path, for: line) != nil ? [path] : parts
  }

  /// The certificate and key of `@STORE/NAME`.
  private func stored(_ reference: String) -> [String] {
    for store in sections where store.kind == "crt-store" {
      for load in store.all("load") {
        let name = load.words.value(after: "alias") ?? load.words.value(after: "crt") ?? ""
        guard reference == "@\(store.name)/\(name)" else { continue }
        store.head.take()
        return ["crt", "key"].compactMap { key in
          guard let file = load.take().words.value(after: key) else { return nil }
          let folder = file.hasPrefix("/") ? nil : store.take("\(key)-base")?[1]
          return path(folder.map { "\($0)/\(file)" } ?? file, base: "\(key)-base", for: load)
        }
      }
    }
    return []
  }
}

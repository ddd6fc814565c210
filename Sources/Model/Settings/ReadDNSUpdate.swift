// `dns.update`, and the keys of Route 53 and Cloudflare, which `acme.dns` has too.

import Control
import Primitives

extension Reader {
  static let providerKeys = ["route53", "cloudflare", "credentials", "token", "endpoint", "metadata"]
  private static let updateShape =
    "{server: 192.0.2.53, key: file:tsig.key}, {route53: example.com} or {cloudflare: example.com, token: file:dns.token}"

  func update(_ field: Field, zone: String) -> DNSConfiguration.Update? {
    guard let fields = self.fields(field, Keys(["server", "key", "zone"] + Self.providerKeys), shape: Self.updateShape)
    else { return nil }
    guard ["server", "route53", "cloudflare"].count(where: { fields[$0] != nil }) == 1 else {
      add(
        fields.position, "\(fields.path) needs exactly one of server, route53 and cloudflare",
        "write \(Self.updateShape)")
      return nil
    }
    let provider = dnsProvider(fields, allowsAll: false)
    guard let update = fields["server"] == nil ? provider.map(DNSConfiguration.Update.init) : signed(fields, zone: zone)
    else { return nil }
    if update.zone(of: zone) == nil, let list = fields[provider?.kind.rawValue ?? "zone"] {
      add(
        list.position, "\(list.path): \(update.zoneWords) does not contain \(zone)",
        "name dns.zone or a parent domain of dns.zone")
    }
    return update
  }

  private func signed(_ fields: Fields, zone: String) -> DNSConfiguration.Update? {
    let server = fields["server"].flatMap { nameServerEndpoint($0) }
    let key = required(fields, "key", "save the output of tsig-keygen and write `key: file:tsig.key`") {
      oneKeyFile($0, example: "file:tsig.key")
    }
    let zones = fields["zone"].flatMap { dnsZones($0) } ?? [zone]
    guard let server, let key else { return nil }
    var update = DNSConfiguration.Update(server: server, zone: zones[0], keyFile: key)
    update.furtherZones = Array(zones.dropFirst())
    return update
  }

  /// Nil if the keys name no provider, or have an error.
  func dnsProvider(_ fields: Fields, allowsAll: Bool) -> DNSProvider? {
    let needs = [
      ("key", ["server"]), ("zone", ["server"]), ("credentials", ["route53"]), ("metadata", ["route53"]),
      ("token", ["cloudflare"]), ("endpoint", ["route53", "cloudflare"]),
    ]
    for (key, owners) in needs where owners.allSatisfy({ fields[$0] == nil }) && (key != "zone" || !allowsAll) {
      guard let field = fields[key] else { continue }
      add(
        field.keyPosition, "\(field.path) has no meaning without `\(owners.joined(separator: "` or `"))`", "remove it")
    }
    guard let kind = DNSProvider.Kind.allCases.first(where: { fields[$0.rawValue] != nil }),
      let list = fields[kind.rawValue]
    else { return nil }
    let before = problems.count
    var provider = DNSProvider(kind)
    if !list.value.pairs.isEmpty {
      provider.ids = zoneIDs(list)
      provider.zones = provider.ids.keys.sorted()
    } else if !allowsAll || list.text != "all" {
      provider.zones = dnsZones(list) ?? []
    }
    if provider.zones.contains(where: { !$0.contains(".") }) {
      add(list.position, "\(list.path) takes the names of DNS zones", "write example.com, a list, or {example.com: ID}")
    }
    provider.secretFile =
      kind == .route53
      ? fields["credentials"].flatMap { cloudSecret($0, example: "aws.credentials") }
      : required(fields, "token", "save an API token in a file and write `token: file:dns.token`") {
        cloudSecret($0, example: "dns.token")
      }
    provider.endpoint = fields["endpoint"].flatMap { cloudURL($0) }
    provider.metadata = fields["metadata"].flatMap { cloudURL($0) }
    return problems.count == before && (allowsAll || !provider.zones.isEmpty) ? provider : nil
  }

  private func dnsZones(_ field: Field) -> [String]? {
    distinct(field, atMost: DNSProvider.maximumZoneCount, item: "example.com") { domain($0, example: "example.com") }
  }

  private func zoneIDs(_ field: Field) -> [String: String] {
    let (pairs, limit) = (field.value.pairs, DNSProvider.maximumZoneCount)
    if pairs.count > limit {
      add(field.position, "\(field.path) has \(pairs.count) entries", "at most \(limit) are supported")
    }
    var ids: [String: String] = [:]
    for pair in pairs.prefix(limit) {
      let entry = Field(path: "\(field.path).\(pair.key)", keyPosition: pair.keyPosition, value: pair.value)
      guard HostName.isValid(pair.key), let id = entry.text, (1...32).contains(id.count),
        id.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber) })
      else {
        add(
          pair.keyPosition, "\(field.path) must map DNS zones to their IDs",
          "for instance {example.com: Z0123456789ABC}")
        continue
      }
      ids[pair.key.lowercased().split(separator: ".").joined(separator: ".")] = id
    }
    return ids
  }

  /// The full name for a key of `dns.names` that lies in one of the DNS zones of `dns.update`.
  func wholeName(_ label: String, _ entry: Field, _ dns: DNSConfiguration) -> String? {
    let name = label.hasSuffix(".") ? String(label.dropLast()) : label
    guard let update = dns.update else {
      return dns.sites.count <= 1 && ".\(name)".hasSuffix(".\(dns.zone)") ? name : nil
    }
    if update.zone(of: name) != nil { return name }
    // A misspelt or unlisted domain must not become a subdomain of dns.zone. Released files may have `api.eu` with one server.
    guard update.zones.count > 1 || update.provider != nil, label.contains(".") else { return nil }
    add(
      entry.keyPosition, "\(entry.path) is in none of the DNS zones of dns.update",
      "add its DNS zone there, or write the name in full")
    return name
  }

  /// A single site has nowhere to fail over to but `last_resort`, and its name server would die with it.
  func checkSingleSite(_ sites: Field, _ dns: DNSConfiguration) {
    guard dns.sites.count == 1 else { return }
    if !dns.names.contains(where: { $0.lastResort != nil }), problems.isEmpty {
      add(
        sites.position, "sites lists one site, and no DNS name has a `last_resort`",
        "add a second site, or `last_resort`")
    } else if !dns.failsOverAtHost {
      remarks.append(
        "with one site, nothing changes DNS when the whole site fails "
          + "(remove dns.port and dns.update, and run `afloat dns setup --apply`)")
    }
  }
}

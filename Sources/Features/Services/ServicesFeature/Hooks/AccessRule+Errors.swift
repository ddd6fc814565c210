// Well-formed lines of pg_hba.conf that PostgreSQL refuses. Only a running server could judge them, and only in its own file.

package import Control

extension AccessRule {
  private static let optionsByMethod: [String: Set<String>] = [
    "ident": ["map"], "peer": ["map"], "cert": ["map"], "gss": ["map", "include_realm", "krb_realm"],
    "pam": ["pamservice", "pam_use_hostname"],
    "radius": ["radiusservers", "radiussecrets", "radiusports", "radiusidentifiers"],
    "ldap": [
      "ldapserver", "ldapport", "ldapscheme", "ldaptls", "ldapprefix", "ldapsuffix", "ldapbasedn", "ldapbinddn",
      "ldapbindpasswd", "ldapsearchattribute", "ldapsearchfilter", "ldapurl",
    ],
    "oauth": ["issuer", "scope", "validator", "map", "delegate_ident_mapping"],
  ]
  /// The method needs one option of each list.
  private static let requiredByMethod: [String: [[String]]] = [
    "radius": [["radiusservers"], ["radiussecrets"]], "ldap": [["ldapbasedn", "ldapprefix", "ldapsuffix", "ldapurl"]],
    "oauth": [["issuer"], ["scope"]],
  ]

  package var startError: String? {
    let rest: [String] = (type == "local" ? Array(words.dropFirst(3)) : authentication).map { $0.filter { $0 != "\"" } }
    guard let method: String = rest.first else { return nil }
    if method == "cert", type != "hostssl" { return "the method cert needs the type hostssl" }
    if method == "peer", type != "local" { return "the method peer needs the type local" }
    if method == "gss", type == "local" { return "the method gss does not work with the type local" }
    let names: [String] = rest.dropFirst().map { String($0.prefix { $0 != "=" }) }
    for (name, option) in zip(names, rest.dropFirst()) {
      guard let values: [String] = ["clientcert": ["verify-full", "verify-ca"], "clientname": ["CN", "DN"]][name] else {
        if Self.optionsByMethod[method]?.contains(name) == true { continue }
        return "the method \(method) has no option \(name)"
      }
      if type != "hostssl" { return "the option \(name) needs the type hostssl" }
      let allowed: [String] = values.filter { method != "cert" || $0 != "verify-ca" }
      if !allowed.contains(where: { option == "\(name)=\($0)" }) {
        return "the option \(name) must be \(allowed.joined(separator: " or "))"
      }
    }
    let missing: [String]? = Self.requiredByMethod[method]?.first { !$0.contains(where: names.contains) }
    return missing.map { "the method \(method) needs the option \($0.joined(separator: " or "))" }
  }
}

// The way into this room: files of HAProxy and keepalived go in, and one Afloat file comes out with its notes and scripts.

package import Primitives

package struct Translation {
  /// Limit of each file that is read.
  package static let maximumFileByteCount = 4 << 20
  /// The API's token, beside the configuration.
  package static let tokenFile = "api.token"

  package struct File: Equatable, Sendable {
    package var path: String
    package var text: String

    package init(path: String, text: String) {
      self.path = path
      self.text = text
    }
  }

  package struct Script: Equatable, Sendable {
    package let path: String
    package let text: String
    /// Only the agent runs it, and its command line may hold a password.
    package let isPrivate: Bool
  }

  package struct Member: Equatable, Sendable {
    package var name: String
    package var address: IPAddress

    package init(name: String, address: IPAddress) {
      self.name = name
      self.address = address
    }
  }

  /// Facts that the files refer to and do not hold.
  package struct Surroundings {
    /// In the order of the keepalived files.
    package var members: [Member] = []
    package var scriptFolder = "/etc/afloat/scripts"
    /// The base of relative paths among the files.
    package var directory = "/"
    package var read: (_ path: String) -> String? = { _ in nil }
    /// By path of certificates: why files there are not served.
    package var unservedCertificates: [String: [String]] = [:]
    package var names: (_ folder: String) -> [String]? = { _ in nil }
    package var variable: (_ name: String) -> String? = { _ in nil }

    package init() {}
  }

  /// Nil if the files hold neither a usable listener nor a VIP.
  package let yaml: String?
  /// The gravest come first.
  package let notes: [Note]
  /// Afloat runs programs without arguments, so command lines become small scripts.
  package let scripts: [Script]
  /// Their paths are relative to the configuration. Their text must never be printed.
  package let passwordFiles: [File]
  package let needsToken: Bool
  package let summary: String

  package init(_ files: [File], _ surroundings: Surroundings = Surroundings()) throws(TranslationFault) {
    var draft = Draft(surroundings, lists: AddressLists())
    // Each further pass copies at least one more address list.
    while true {
      let copied = draft.lists.copied
      try Self.fill(draft, from: files)
      if draft.lists.copied == copied { break }
      draft = Draft(surroundings, lists: draft.lists)
    }
    notes = draft.finishNotes()
    scripts = draft.scripts
    passwordFiles = draft.passwordFiles
    needsToken = draft.others["api"] != nil
    yaml = draft.listeners.isEmpty && draft.vips.isEmpty ? nil : draft.text(sources: files.map(\.path), notes: notes)
    summary = [(draft.vips, "VIP"), (draft.listeners, "listener"), (draft.pools, "pool")]
      .map { "\($0.entries.count) \($1)\($0.entries.count == 1 ? "" : "s")" }.joined(separator: ", ")
  }

  private static func fill(_ draft: Draft, from files: [File]) throws(TranslationFault) {
    var haproxy = HAProxyParser(draft)
    var nodes: [[Directive]] = []
    for file in files { try draft.admit(file) }
    for file in files {
      if Self.isOfKeepalived(file) {
        var parser = KeepalivedParser(draft, host: draft.surroundings.members[at: nodes.count]?.name)
        nodes.append(try parser.parse(file))
      } else {
        try haproxy.parse(file)
      }
    }
    HAProxyTranslator(sections: haproxy.sections, draft: draft).translate()
    for line in haproxy.sections.flatMap({ $0.all("stats", "socket") }) {
      if let place = line[2].split(whereSeparator: { "@:".contains($0) }).last {
        draft.statistics.append([String(place)])
      }
    }
    let replacesHAProxy = !draft.listeners.isEmpty
    VirtualServers(blocks: nodes.flatMap { $0 }, draft: draft).translate()
    VRRPTranslator(nodes: nodes, replacesHAProxy: replacesHAProxy, draft: draft).translate()
  }

  private static func isOfKeepalived(_ file: File) -> Bool {
    let marks = ["global_defs", "vrrp_", "virtual_server", "static_ipaddress", "include"]
    return file.text.lines.contains { line in marks.contains(where: line.trimmed.hasPrefix) }
  }
}

/// A file cannot be read with certainty, so nothing is translated.
package struct TranslationFault: Error, Equatable, CustomStringConvertible {
  package let description: String

  init(_ place: String, _ cause: String, _ remedy: String) { description = "\(place): \(cause) (\(remedy))".printable }
}

// Finds the files that may hold a certificate, and for each the files that may hold its key. Only names and stamps are looked at,
// so an unchanged folder costs one `stat` per file.

internal import Kernel

struct CertificateSource: Equatable, Sendable {
  /// A folder with more files and folders below it is refused as a whole.
  static let maximumEntries = 200_000
  /// Deeper folders are not entered.
  static let maximumDepth = 2
  /// `fullchain.pem` and its like try at most this many keys of their folder.
  private static let maximumKeys = 4
  /// Binary formats are included so that they get a message.
  private static let extensions: Set<Substring> = ["pem", "crt", "cer", "cert", "rsa", "ecdsa", "der", "p12", "pfx"]
  private static let keyEndings = [".key", ".KEY", ".key.pem", "-key.pem", "_key.pem"]
  private static let certificateEndings = [".crt", ".cert", "-cert", "_cert", ".fullchain", "-fullchain", ".chained"]
  private static let generalStems = ["fullchain", "cert", "certificate"]
  private static let generalKeys = ["privkey.pem", "key.pem", "private.key"]
  private static let certbotFolders: Set = ["accounts", "archive", "csr", "keys", "renewal", "renewal-hooks"]

  /// The reason why an entry of a folder is not served, whatever it holds.
  enum Exclusion: Sendable { case ending, hidden, tooDeep, besideCertbot, besideFullChain }

  var path: String
  var exclusion: Exclusion?
  var keyPaths: [String] = []
  /// One for `path` and one for each of `keyPaths`; nil for a file that cannot be reached.
  var stamps: [FileStamp?]

  var isNamedLikeAuthority: Bool {
    ["/ca", "-ca", "_ca", "/root", "/rootca", "/cacert"].contains(where: Self.stem(path).lowercased().hasSuffix)
  }

  /// A file that stands alone.
  init(path: String, stamp: FileStamp?, exclusion: Exclusion? = nil) {
    self.path = path
    self.exclusion = exclusion
    stamps = [stamp]
  }

  /// A file that the configuration names. `neighbours` stand beside it in the list, and may hold its key.
  init(named path: String, stamp: FileStamp, neighbours: [String]) {
    self.init(path: path, stamp: stamp)
    let name = String(path.split(separator: "/").last ?? "")
    let folder = String(path.dropLast(name.count))
    var candidates = Self.keyNames(for: name).map { folder + $0 }
    if folder.hasSuffix("/certs/") {
      candidates.append("\(folder.dropLast("certs/".count))private/\(Self.stem(name)).key")
    }
    for key in candidates + neighbours where key != path && !keyPaths.contains(key) {
      if let stamp = try? FileStamp(path: key), !stamp.isFolder { add(key: key, stamp) }
    }
  }

  private mutating func add(key: String, _ stamp: FileStamp?) {
    keyPaths.append(key)
    stamps.append(stamp)
  }

  static func stem(_ path: String) -> String {
    guard let dot = path.utf8.lastIndex(of: UInt8(ascii: ".")), !path[dot...].utf8.contains(UInt8(ascii: "/")) else {
      return path
    }
    return String(path[..<dot])
  }

  private static func keyNames(for name: String) -> [String] {
    let stem = stem(name)
    let shorter = certificateEndings.filter(stem.hasSuffix).map { String(stem.dropLast($0.count)) }
    return ([stem] + shorter).flatMap { stem in keyEndings.map { stem + $0 } } + [name + ".key"]
      + (generalStems.contains(stem) ? generalKeys : [])
  }

  // MARK: Folders

  /// A path below which certificates may be hidden for a while, as by a failed mount.
  struct Gap {
    var fault: CertificateFault
    /// The fault matters even if no certificate was ever seen there.
    var isAlwaysTold = false
  }

  static func all(in folder: String, gaps: inout [String: Gap]) throws(CertificateFault) -> [CertificateSource] {
    var room = maximumEntries
    let found = all(in: folder, depth: 0, room: &room, gaps: &gaps)
    guard room >= 0 else {
      throw .init("\(folder) has more than \(maximumEntries) files", "is this the right directory?")
    }
    return found
  }

  private static func all(in folder: String, depth: Int, room: inout Int, gaps: inout [String: Gap])
    -> [CertificateSource]
  {
    let listed: [String]
    do { listed = try Files.names(in: folder) } catch {
      gaps[folder] = Gap(fault: CertificateFault(error, path: folder), isAlwaysTold: true)
      return []
    }
    if listed.allSatisfy({ $0.hasPrefix(".") }) {
      gaps[folder] = Gap(
        fault: .init(
          "\(folder) has become empty",
          "if the directory was unmounted, mount it again; to unload its certificates, create any non-hidden file in it"
        ))
    }
    // Editors, Kubernetes and version control keep hidden entries of their own.
    var names = Set(listed.filter { !$0.hasPrefix(".") || hasKnownEnding($0) })
    // Certbot keeps every earlier certificate in `archive`.
    let isCertbots = names.contains("live") && names.contains("archive")
    if isCertbots { names.subtract(certbotFolders) }
    room -= names.count
    let keys = names.filter { $0.hasSuffix(".key") || $0.hasSuffix(".KEY") || $0.hasSuffix("key.pem") }
    let fullChain = ["fullchain.pem", "fullchain.cer"].first(where: names.contains)
    var found: [CertificateSource] = []
    for name in names where room >= 0 && !name.hasSuffix(".key") && !isLeaflessPart(name, of: fullChain) {
      let path = folder + "/" + name
      var stamp: FileStamp?
      do { stamp = try FileStamp(path: path) } catch { gaps[path] = Gap(fault: CertificateFault(error, path: path)) }
      var source = CertificateSource(path: path, stamp: stamp)
      if name.hasPrefix(".") || isCertbots && name != "live" {
        source.exclusion = name.hasPrefix(".") ? .hidden : .besideCertbot
      } else if stamp?.isFolder == true {
        guard depth >= maximumDepth else {
          found += all(in: path, depth: depth + 1, room: &room, gaps: &gaps)
          continue
        }
        source.exclusion = .tooDeep
      } else if !hasKnownEnding(name) || isPart(name, of: fullChain) {
        source.exclusion = hasKnownEnding(name) ? .besideFullChain : .ending
      } else {
        var own = keys.isEmpty ? [] : keyNames(for: name).filter(keys.contains)
        if own.isEmpty, name == fullChain { own = Array(keys.sorted().prefix(maximumKeys)) }
        for key in own { source.add(key: folder + "/" + key, try? FileStamp(path: folder + "/" + key)) }
      }
      found.append(source)
    }
    let spareKeys = Set(keys.filter { $0.hasSuffix(".key") }.map { folder + "/" + $0 })
      .subtracting(found.lazy.flatMap(\.keyPaths))
    return found + spareKeys.map { CertificateSource(path: $0, stamp: try? FileStamp(path: $0), exclusion: .ending) }
  }

  static func hasKnownEnding(_ name: String) -> Bool {
    name.lastIndex(of: ".").map { extensions.contains(name[$0...].lowercased().dropFirst()) } ?? false
  }

  /// Certbot, dehydrated and acme.sh store the parts and earlier versions of a full chain beside it.
  private static func isPart(_ name: String, of fullChain: String?) -> Bool {
    guard let fullChain, name != fullChain else { return false }
    if fullChain.hasSuffix(".cer") { return name.hasSuffix(".cer") }
    return ["cert.pem", "fullchain.pem"].contains(unnumbered(name))
  }

  /// These parts hold no server's certificate, so they are not even looked at.
  private static func isLeaflessPart(_ name: String, of fullChain: String?) -> Bool {
    fullChain == "fullchain.pem" && ["chain.pem", "privkey.pem"].contains(unnumbered(name))
  }

  private static func unnumbered(_ name: String) -> String { name.filter { !$0.isNumber && $0 != "-" } }
}

// The configuration files of a server, read in PostgreSQL's order with their includes. A stopped server cannot be asked.

internal import Kernel

struct ServerSettings {
  struct Entry: Equatable {
    var name: String
    var value: String
    var file: String

    var isAfloats: Bool {
      file.split(separator: "/").last.map { $0.hasPrefix("afloat") || $0 == "zz-afloat.conf" } ?? false
    }
  }

  /// PostgreSQL refuses deeper includes too.
  private static let maximumDepth = 10
  /// Further files are not read.
  private static let maximumFileCount = 256

  private(set) var entries: [Entry] = []
  /// The directories of `include_dir`.
  private(set) var directories: [String] = []
  private var fileCount = 0

  /// False if the file cannot be read.
  @discardableResult
  mutating func read(_ path: String, depth: Int = 0) -> Bool {
    fileCount += 1
    guard depth <= Self.maximumDepth, fileCount <= Self.maximumFileCount, let bytes = try? Files.read(path) else {
      return false
    }
    for line in bytes.split(separator: UInt8(ascii: "\n")) {
      guard let (name, value) = Self.setting(in: line) else { continue }
      let named = value.hasPrefix("/") ? value : String(path[...(path.lastIndex(of: "/") ?? path.startIndex)]) + value
      switch name {
      case "include", "include_if_exists": read(named, depth: depth + 1)
      case "include_dir":
        directories.append(named)
        for file in Files.entries(of: named).sorted() where file.hasSuffix(".conf") && !file.hasPrefix(".") {
          read("\(named)/\(file)", depth: depth + 1)
        }
      default: entries.append(Entry(name: name, value: value, file: path))
      }
    }
    return true
  }

  /// - Parameter places: indices of `entries`.
  func without(_ places: Set<Int>) -> ServerSettings {
    var rest: ServerSettings = self
    rest.entries = entries.indices.filter { !places.contains($0) }.map { entries[$0] }
    return rest
  }

  /// The entry that wins.
  func entry(_ name: String) -> Entry? { entries.last { $0.name == name } }
  subscript(name: String) -> String? { entry(name)?.value }

  func isOn(_ name: String) -> Bool { Self.isSame(self[name] ?? "off", "on") }

  var tlsFiles: [(name: String, path: String)] {
    [("cert", "server.crt"), ("key", "server.key"), ("ca", ""), ("crl", ""), ("dh_params", "")]
      .map { ("ssl_\($0)_file", self["ssl_\($0)_file"] ?? $1) }.filter { !$1.isEmpty }
  }

  /// The names in a list of libraries.
  static func libraries(in list: String?) -> [String] {
    (list ?? "").filter { !$0.isWhitespace && $0 != "\"" }.split(separator: ",").map(String.init)
  }

  /// The entry that would win without Afloat's files.
  func operatorsEntry(_ name: String) -> Entry? { entries.last { $0.name == name && !$0.isAfloats } }

  /// `name = value`, `name value` or `name = 'it''s'`, each with an optional comment.
  static func setting(in line: ArraySlice<UInt8>) -> (name: String, value: String)? {
    let (quote, backslash, hash) = (UInt8(ascii: "'"), UInt8(ascii: "\\"), UInt8(ascii: "#"))
    var rest = line.drop { $0 <= 32 }
    let name = rest.prefix { $0 > 32 && $0 != UInt8(ascii: "=") && $0 != hash && $0 != quote }
    guard !name.isEmpty else { return nil }
    rest = rest.dropFirst(name.count).drop { $0 <= 32 || $0 == UInt8(ascii: "=") }
    var value: [UInt8] = []
    if rest.first == quote {
      rest.removeFirst()
      while var byte = rest.popFirst() {
        if byte == quote, rest.first != quote { break }
        if byte == quote || byte == backslash { byte = rest.popFirst() ?? byte }
        value.append(byte)
      }
    } else {
      value = Array(rest.prefix { $0 > 32 && $0 != hash })
    }
    return (String(decoding: name, as: UTF8.self).lowercased(), String(decoding: value, as: UTF8.self))
  }

  static func line(_ name: String, _ value: String) -> String { "\(name) = '\(value.escaping(with: "'"))'\n" }

  /// A size such as `128MB`. A bare number counts blocks of 8 KiB.
  static func bytes(_ value: String) -> UInt64? {
    let number = value.prefix { $0.isNumber || $0 == "." }
    let shifts: [String: UInt64] = ["": 13, "B": 0, "kB": 10, "MB": 20, "GB": 30, "TB": 40]
    guard let count = Double(number), let shift = shifts[value.dropFirst(number.count).filter { !$0.isWhitespace }]
    else {
      return nil
    }
    return UInt64(exactly: (count * Double(UInt64(1) << shift)).rounded())
  }

  /// PostgreSQL has several spellings for each boolean.
  static func isSame(_ one: String, _ other: String) -> Bool {
    let spellings = ["true": "on", "yes": "on", "1": "on", "false": "off", "no": "off", "0": "off"]
    return spellings[one.lowercased(), default: one.lowercased()]
      == spellings[other.lowercased(), default: other.lowercased()]
  }
}

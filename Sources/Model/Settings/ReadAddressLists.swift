// Lists of clients' addresses: networks in the configuration, and files with one on each line.

package import Control
internal import Primitives

extension Reader {
  /// Of one key. Longer lists belong in a file.
  private static let maximumNetworks = 1_000
  /// Of one key. Each file costs one lookup.
  private static let maximumListFiles = 16

  /// `files` are resolved paths.
  func addresses(_ field: Field, mayBeEmpty: Bool = false) -> (networks: [AddressPrefix], files: [String]) {
    let example = "198.51.100.0/24"
    guard let items = list(field, orOne: true, item: example) else { return ([], []) }
    if items.isEmpty, !mayBeEmpty {
      add(field.position, "\(field.path) is empty, so it would match nothing", "for instance [\(example)]")
    }
    var (networks, files): ([AddressPrefix], [String]) = ([], [])
    for item in items {
      let text = item.text ?? ""
      if let network = AddressPrefix(text) {
        networks.append(network)
      } else if text.hasPrefix("file:"), text.count > 5 {
        let path = LoadedConfiguration.resolve(String(text.dropFirst(5)), besides: file)
        addressListPositions[path] = addressListPositions[path] ?? item.position
        files.append(path)
      } else if let path = text.hasPrefix("/") ? text : item["file"]?.text {
        wrongType(item, "a network or file:PATH", example: "file:\(path.abbreviated)")
      } else {
        wrongType(
          item, "a network with its prefix length", example: IPAddress(text).map { "\($0)/\($0.bitCount)" } ?? example)
      }
    }
    if networks.count > Self.maximumNetworks {
      add(
        field.position, "\(field.path) has \(networks.count) entries",
        "at most \(Self.maximumNetworks) are supported here; put them into a file, and write file:PATH")
    }
    if files.count > Self.maximumListFiles {
      add(field.position, "\(field.path) has \(files.count) files", "at most \(Self.maximumListFiles) are supported")
    }
    return (networks, files)
  }
}

extension Configuration {
  /// With `mayLackFiles` an absent file is only a warning, and with `mustStart` any unusable one. Its routes are locked then.
  mutating func loadAddressLists(mayLackFiles: Bool, mustStart: Bool, read: ReadFile) -> [Problem] {
    var (problems, room): ([Problem], Int) = ([], AddressFile.maximumEntryCount)
    var usable: [AddressFile] = []
    // A value under `defaults` may reach no listener.
    let used = Set(listeners.flatMap(\.addressFiles))
    for (path, position) in addressListPositions.sorted(by: { $0.key < $1.key }) where used.contains(path) {
      var file = AddressFile(path: path, room: room, read: read)
      // Without its proxies, every client behind them would have a proxy's address.
      let namesProxies = listeners.contains {
        $0.forwardedClient != nil && !impliedClients.contains($0.name) && $0.forwardedTrustFiles == [path]
          && $0.forwardedTrust.isEmpty
      }
      if namesProxies { file.requireEntries() }
      addressLists.append(file.list)
      room -= file.list.count
      if file.errors.isEmpty {
        if file.list.count == 0 { warnings.append("the address list \(path) has no entries, so it matches no client") }
        usable.append(file)
      } else if mustStart || file.isAbsent && mayLackFiles {
        warnings += file.errors.prefix(1)
      } else {
        problems += file.errors.map { Problem(position, $0) }
      }
    }
    Lint.addWarnings(to: &self, on: usable)
    return problems
  }

  func addressListChanges(to next: Configuration) -> [String] {
    next.addressLists.compactMap { list in
      guard let old = addressLists.first(where: { $0.path == list.path }), old != list else { return nil }
      return "address list \(list.path) changes: \(old.count) → \(list.count) entries"
    }
  }
}

/// No error repeats a line, because the path may name a secret by mistake.
package struct AddressFile: Sendable {
  /// Of all lists together. A configuration with more is refused.
  package static let maximumEntryCount = 500_000
  private static let maximumByteCount = 8 << 20
  /// The rest of a file with more wrong lines is not read.
  private static let maximumErrorCount = 10
  /// An IPv6 address with an IPv4 tail and a prefix length.
  private static let longestEntry = 49

  package private(set) var list: AddressList
  package private(set) var errors: [String] = []
  private(set) var isAbsent = false
  /// The network with the shortest prefix.
  private(set) var widest: AddressPrefix?
  /// The widest few entries whose address has bits beyond its prefix, as in a line that was cut.
  private(set) var misfits: [(line: Int, entry: AddressPrefix)] = []
  /// The first line with a further address after its `;`.
  private(set) var lineWithSeveral: Int?

  /// `room` is the number of entries that it may have.
  package init(path: String, room: Int = maximumEntryCount, read: ReadFile) {
    list = AddressList(unusable: path)
    do throws(FileFault) {
      let bytes = try read(path, Self.maximumByteCount).bytes
      guard bytes.count <= Self.maximumByteCount else {
        throw FileFault(cause: "it is larger than 8 MiB", isAbsent: false)
      }
      let networks = networks(in: bytes)
      guard networks.count <= room else {
        throw FileFault(cause: "all lists together have more than \(Self.maximumEntryCount) entries", isAbsent: false)
      }
      guard errors.isEmpty else { return }
      (list, widest) = (AddressList(path: path, networks), networks.min { $0.length < $1.length })
    } catch {
      (errors, isAbsent) = (["cannot use the address list \(path): \(error.cause)"], error.isAbsent)
    }
  }

  fileprivate mutating func requireEntries() {
    guard errors.isEmpty, list.count == 0 else { return }
    errors = ["cannot use the address list \(list.path): it names no trusted proxy (add the proxies' networks)"]
    list = AddressList(unusable: list.path)
  }

  private mutating func networks(in bytes: [UInt8]) -> [AddressPrefix] {
    // A comment in another encoding makes the text invalid, and then its byte-order mark stays.
    let text = Array(FileText.shown(bytes).utf8)
    var (place, number) = (text.starts(with: [0xef, 0xbb, 0xbf]) ? 3 : 0, 0)
    var networks: [AddressPrefix] = []
    // The generic algorithms of collections would take seconds for a long list.
    while place < text.count, errors.count < Self.maximumErrorCount {
      number += 1
      let entry = Self.field(of: text, at: &place)
      while !entry.isEmpty, lineWithSeveral == nil, place < text.count, text[place] == UInt8(ascii: ";") {
        place += 1
        if Self.network(Self.field(of: text, at: &place)) != nil { lineWithSeveral = number }
      }
      while place < text.count, text[place] != 10, text[place] != 13 { place += 1 }
      place += place + 1 < text.count && text[place] == 13 && text[place + 1] == 10 ? 2 : 1
      if entry.isEmpty { continue }
      guard let network = Self.network(entry) else {
        errors.append(
          "\(list.path):\(number): this line is not an address or a network "
            + "(write one on each line, such as 192.0.2.7, 198.51.100.0/24 or 2001:db8::/32)")
        continue
      }
      if network.length == 0, !network.address.isUnspecified {
        errors.append("\(list.path):\(number): \(network) would match every address (correct its prefix length)")
      }
      networks.append(network)
      if network.length < network.address.bitCount, network != network.network { note(network, line: number) }
    }
    return networks
  }

  /// Advances to the next `#`, `;` or line end, and returns the text on the way without the blanks around it.
  private static func field(of text: [UInt8], at place: inout Int) -> ArraySlice<UInt8> {
    var (start, end): (Int, Int) = (place, place)
    while place < text.count, case let byte = text[place], byte != 10, byte != 13, byte != UInt8(ascii: "#"),
      byte != UInt8(ascii: ";")
    {
      if byte > 32 { (start, end) = (start == end ? place : start, place + 1) }
      place += 1
    }
    return text[start..<end]
  }

  private mutating func note(_ misfit: AddressPrefix, line: Int) {
    let place: Int = misfits.firstIndex { $0.entry.length > misfit.length } ?? misfits.count
    misfits.insert((line, misfit), at: place)
    if misfits.count > Self.maximumErrorCount { misfits.removeLast() }
  }

  private static func network(_ entry: ArraySlice<UInt8>) -> AddressPrefix? {
    guard entry.count <= longestEntry else { return nil }
    var slash = entry.startIndex
    while slash < entry.endIndex, entry[slash] != UInt8(ascii: "/") { slash += 1 }
    guard let address = IPAddress(String(decoding: entry[entry.startIndex..<slash], as: UTF8.self)) else { return nil }
    let length: UInt8? =
      slash == entry.endIndex
      ? UInt8(address.bitCount) : UInt8(String(decoding: entry[slash + 1..<entry.endIndex], as: UTF8.self))
    let network = length.flatMap { AddressPrefix(address: address, length: Int($0)) }
    // Logs of dual-stack servers spell IPv4 clients so. Lists of reserved networks have the whole /96, and do not mean all IPv4.
    guard let network, network.address.isMapped, network.length > 96 else { return network }
    return AddressPrefix(
      address: IPAddress(v4: UInt32(truncatingIfNeeded: network.address.low)), length: network.length - 96)
  }
}

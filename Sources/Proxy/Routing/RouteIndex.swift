// Narrows a listener's routes to those that can match a host and a path, so that a request's cost does not grow with their number.
// A route is filed under the last labels of each of its hosts, paired with the first segments of each of its paths. A request
// looks up the pairs of its own labels and segments. The result may hold too many routes, but never too few, and keeps their
// order. `RouteMatch` still decides, so the table needs only hashes.

internal import HTTP1

package struct RouteIndex: @unchecked Sendable {
  // Unchecked: the buffers are never written.
  /// The routes of one key are `places[start..<end]`. An unused bucket has none.
  package struct Bucket: Sendable {
    fileprivate var key: UInt64 = 0
    fileprivate var start: Int32 = 0
    fileprivate var end: Int32 = 0
  }

  /// So few routes are cheaper to try one by one.
  private static let largestPlainCount = 4
  /// A key ignores labels and segments beyond this count, which also bounds the lookups of a request.
  private static let largestDepth = 15
  /// A route with more pairs than this for each of its hosts and paths is filed under its hosts alone.
  private static let largestPairFactor = 8

  private let routeCount: Int
  /// Open addressing, at most half full. Empty: every route is a candidate.
  private var buckets = UnsafeBufferPointer<Bucket>(start: nil, count: 0)
  private var places = UnsafeBufferPointer<Int32>(start: nil, count: 0)
  /// Bit n is set if some key has n labels, or n segments.
  private var hostDepths: UInt32 = 0
  private var pathDepths: UInt32 = 0

  /// For a listener without routes.
  package init() { routeCount = 0 }

  /// `keep` moves the tables to memory that outlives the index.
  package init(
    _ matches: [RouteMatch],
    keep: ([Bucket], [Int32]) -> (UnsafeBufferPointer<Bucket>, UnsafeBufferPointer<Int32>)
  ) {
    routeCount = matches.count
    if matches.count <= Self.largestPlainCount { return }
    var lists: [UInt64: [Int32]] = [:]
    for (place, match) in matches.enumerated() {
      let (hosts, paths) = Self.keys(of: match)
      for host in hosts { hostDepths |= 1 << host.depth }
      for path in paths { pathDepths |= 1 << path.depth }
      for host in hosts {
        for path in paths { lists[host.paired(with: path), default: []].append(Int32(place)) }
      }
    }
    var bucketCount = 2
    while bucketCount < 2 * lists.count { bucketCount *= 2 }
    var (table, all) = ([Bucket](repeating: Bucket(), count: bucketCount), [Int32]())
    for (key, list) in lists {
      var slot = Int(truncatingIfNeeded: key >> 32) & (bucketCount - 1)
      while table[slot].end != 0 { slot = (slot + 1) & (bucketCount - 1) }
      table[slot] = Bucket(key: key, start: Int32(all.count), end: Int32(all.count + list.count))
      all += list
    }
    (buckets, places) = keep(table, all)
  }

  /// The places of all routes whose verdict on this request may be another than `differs`, also with hidden headers.
  package func candidates(for request: RouteRequest) -> RouteCandidates {
    var found = RouteCandidates()
    addCandidates(for: request, to: &found)
    return found
  }

  /// For the name in a ClientHello.
  package func candidates(forName name: Text) -> RouteCandidates {
    var found = RouteCandidates()
    add(host: name, path: Text(start: nil, count: 0), to: &found)
    return found
  }

  /// Adds the routes for another reading of a request. `found` may come from another index of the same routes.
  package func addCandidates(for request: RouteRequest, to found: inout RouteCandidates) {
    if buckets.isEmpty { return found.addAll(routeCount) }
    add(host: request.host.name.text(of: request.bytes), path: request.path.text, to: &found)
  }

  private func add(host: Text, path: Text, to found: inout RouteCandidates) {
    if buckets.isEmpty { return found.addAll(routeCount) }
    var hostKey = Key()
    repeat {
      guard hostDepths &>> hostKey.depth & 1 != 0 else { continue }
      var pathKey = Key()
      repeat {
        if pathDepths &>> pathKey.depth & 1 != 0 { add(hostKey.paired(with: pathKey), to: &found) }
      } while pathDepths &>> pathKey.depth > 1 && pathKey.takeSegment(of: path)
    } while hostDepths &>> hostKey.depth > 1 && hostKey.takeLabel(of: host)
  }

  private func add(_ key: UInt64, to found: inout RouteCandidates) {
    var slot = Int(truncatingIfNeeded: key &>> 32) & (buckets.count &- 1)
    while buckets[slot].end != 0 {
      let bucket = buckets[slot]
      if bucket.key == key {
        return found.add(.init(rebasing: places[Int(bucket.start)..<Int(bucket.end)]), of: routeCount)
      }
      slot = (slot &+ 1) & (buckets.count &- 1)
    }
  }

  // MARK: Keys

  /// The FNV-1a hash of a host's last labels, or of a path's first segments. The empty key fits every request.
  private struct Key: Hashable {
    private var hash: UInt64 = 0xcbf2_9ce4_8422_2325
    private var byteCount = 0
    private(set) var depth: UInt32 = 0

    private mutating func take(_ byte: UInt8) {
      hash = (hash ^ UInt64(byte)) &* 0x0000_0100_0000_01b3
      byteCount &+= 1
    }

    /// Takes the dot behind the next label too. False at the host's start.
    mutating func takeLabel(of host: Text) -> Bool {
      if byteCount == host.count { return false }
      repeat {
        take(lowercase(host[host.count &- 1 &- byteCount]))
      } while byteCount < host.count && host[host.count &- 1 &- byteCount] != UInt8(ascii: ".")
      depth &+= 1
      return true
    }

    /// Takes the slash before the next segment too. False at the path's end.
    mutating func takeSegment(of path: Text) -> Bool {
      if byteCount == path.count { return false }
      repeat { take(path[byteCount]) } while byteCount < path.count && path[byteCount] != UInt8(ascii: "/")
      depth &+= 1
      return true
    }

    func paired(with path: Key) -> UInt64 { (hash &* 31 &+ path.hash) &* 0x9e37_79b9_7f4a_7c15 }
  }

  private static func keys(of match: RouteMatch) -> (hosts: Set<Key>, paths: Set<Key>) {
    var (hosts, paths): (Set<Key>, Set<Key>) = ([Key()], [Key()])
    conditions: for condition in match.conditions {
      switch condition {
      case .host(let rules): hosts = Set(rules.map(key))
      case .path(let texts), .pathPrefix(let texts): paths = Set(texts.map(key))
      // A pattern may be too hard for a request that fails a later condition.
      case .pathPattern, .fieldPattern: break conditions
      default: break
      }
    }
    let isTooWide = hosts.count * paths.count > largestPairFactor * (hosts.count + paths.count)
    return (hosts, isTooWide ? [Key()] : paths)
  }

  private static func key(of rule: HostRule) -> Key {
    // Only the labels behind a wildcard's first dot are whole.
    let name = rule.isWildcard ? Text(rebasing: rule.name.drop { $0 != UInt8(ascii: ".") }.dropFirst()) : rule.name
    var key = Key()
    while key.depth < largestDepth, key.takeLabel(of: name) {}
    return key
  }

  private static func key(ofPath path: Text) -> Key {
    let whole = path.last == UInt8(ascii: "/") ? Text(rebasing: path.dropLast()) : path
    var key = Key()
    while key.depth < largestDepth, key.takeSegment(of: whole) {}
    return key
  }
}

// Idle connections to servers that have as many connections as they may: whichever worker needs one next gets it. Kept by one
// worker, each would take a slot that another's request waits for; closed instead, each second request would open one anew.

internal import Kernel
internal import Primitives
internal import Synchronization
internal import TLS

final class SharedIdle: @unchecked Sendable {
  // Unchecked: the loads are atomics only, and stay for good.
  /// Unchecked: no worker uses the session while it is here.
  private struct Entry: @unchecked Sendable {
    var descriptor: Int32
    var session: TLSSession?
    var since: Instant
    var until: Instant
  }
  /// Looked at in one sweep for an end that came from the server; the workers wait meanwhile.
  private static let largestLookCount = 256
  /// By slot of the server; the latest last.
  private let entries = Mutex<[ServerSlot: [Entry]]>([:])
  private let loads: UnsafeMutablePointer<ServerLoad>

  init(_ loads: UnsafeMutablePointer<ServerLoad>) { self.loads = loads }

  /// Takes over the descriptor, which nobody polls any more.
  func put(_ descriptor: Int32, _ session: TLSSession?, to server: ServerSlot, now: Instant, until: Instant) {
    let entry = Entry(descriptor: descriptor, session: session, since: now, until: until)
    entries.withLock { entries in
      entries[server, default: []].append(entry)
      loads[server].sharedIdle.wrappingAdd(1, ordering: .sequentiallyConsistent)
    }
  }

  /// The one used last, which then is the caller's. Those that their server has closed,
  /// and those that have been idle since before `notBefore`, are closed. With `name`, only connections with that TLS name count.
  func take(_ server: ServerSlot, named name: String? = nil, notBefore: Instant) -> (
    descriptor: Int32, session: TLSSession?
  )? {
    if loads[server].sharedIdle.load(ordering: .sequentiallyConsistent) == 0 { return nil }
    let taken: Entry? = entries.withLock { entries in
      func fits(_ entry: Entry) -> Bool { name == nil || entry.session?.name == name }
      while let place = entries[server]?.suffix(Worker.longestIdleSearch).lastIndex(where: fits),
        let entry = entries[server]?.remove(at: place)
      {
        loads[server].sharedIdle.wrappingSubtract(1, ordering: .sequentiallyConsistent)
        if entry.since >= notBefore && !StreamSocket.hasInput(entry.descriptor) { return entry }
        end(entry, server)
      }
      return nil
    }
    return taken.map { ($0.descriptor, $0.session) }
  }

  /// Closes that many at most, the oldest first. Returns how many there were.
  @discardableResult
  func close(_ server: ServerSlot, atMost limit: Int32) -> Int32 {
    if loads[server].sharedIdle.load(ordering: .sequentiallyConsistent) == 0 { return 0 }
    return entries.withLock { entries in
      var left = limit
      return drop(server, of: &entries) { _ in
        left -= 1
        return left >= 0
      }
    }
  }

  /// Closes those whose time is over, and those that their servers have closed.
  func sweep(_ now: Instant) {
    entries.withLock { entries in
      var looks = Self.largestLookCount
      for server in entries.keys {
        drop(server, of: &entries) { entry in
          looks -= 1
          return now >= entry.until || looks >= 0 && StreamSocket.hasInput(entry.descriptor)
        }
      }
    }
  }

  @discardableResult
  private func drop(_ server: ServerSlot, of entries: inout [ServerSlot: [Entry]], where isOver: (Entry) -> Bool)
    -> Int32
  {
    var count: Int32 = 0
    entries[server]?.removeAll { entry in
      if !isOver(entry) { return false }
      end(entry, server)
      count += 1
      return true
    }
    if entries[server]?.isEmpty == true { entries[server] = nil }
    loads[server].sharedIdle.wrappingSubtract(count, ordering: .sequentiallyConsistent)
    return count
  }

  private func end(_ entry: Entry, _ server: ServerSlot) {
    entry.session?.deallocate()
    StreamSocket.close(entry.descriptor)
    loads[server].open.wrappingSubtract(1, ordering: .relaxed)
  }
}

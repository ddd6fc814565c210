// Checks passwords on a thread of its own, because one hash may take longer than a thousand requests. It remembers successes.

package import Kernel
package import Primitives
internal import Synchronization

package final class PasswordChecker: Sendable {
  package struct Key: Equatable, Sendable {
    /// A keyed digest of the credentials and the file's path, so the cache holds no password.
    fileprivate let digest: SIMD2<UInt64>
    /// Of the file's content. A verdict holds only for the content that it was reached with.
    fileprivate let version: UInt64
  }
  /// It gets the user's name, or nil for wrong credentials.
  package typealias Reply = @Sendable ([UInt8]?) -> Void
  package typealias Queue = PasswordQueue<Key, (table: PasswordTable, credentials: [UInt8]), Reply>

  /// A request that waits longer is refused.
  package static let timeout = TimeSpan.seconds(30)
  /// Longer credentials are wrong.
  package static let maximumCredentialByteCount = 1024
  /// Beyond it, each new entry replaces another.
  private static let maximumCachedCount = 16_384

  private let secret: [UInt64] = (0..<4).map { _ in .random(in: 0 ... .max) }
  private let queue = Mutex(Queue())
  private let users = Mutex<[SIMD2<UInt64>: (user: [UInt8], hash: String)]>([:])
  private let wakeUp: WakeUp

  /// The thread inherits the caller's processors, so no pinned worker may call this.
  package init() throws(SystemError) {
    wakeUp = try WakeUp()
    let poller = try Poller(capacity: 1)
    try poller.add(wakeUp.descriptor.raw, .read, token: 0)
    let owned = Mutex(poller)
    try Threads.start("passwords") { [self] in
      owned.withLock { poller in
        while true {
          _ = poller.wait(timeout: nil)
          wakeUp.clear()
          work()
        }
      }
    }
  }

  package func key(of credentials: UnsafeBufferPointer<UInt8>, in table: PasswordTable, version: UInt64) -> Key {
    func half(_ place: Int) -> UInt64 { SipHash.tag(credentials, key: (secret[place] ^ table.name, secret[place + 1])) }
    return Key(digest: SIMD2(half(0), half(2)), version: version)
  }

  /// An entry counts while the user's line is unchanged.
  package func cachedUser(_ key: Key, in table: PasswordTable) -> [UInt8]? {
    guard let entry = users.withLock({ $0[key.digest] }), table.hashes[entry.user] == entry.hash else { return nil }
    return entry.user
  }

  package func submit(
    _ key: Key, _ credentials: [UInt8], to table: PasswordTable, source: UInt64, reply: @escaping Reply
  ) -> Queue.Admission {
    defer { wakeUp.signal() }
    return queue.withLock {
      $0.add(key, (table, credentials), source: source, waiter: reply, deadline: Clock.monotonic + Self.timeout)
    }
  }

  private func work() {
    while let (key, work) = queue.withLock({ $0.next(now: Clock.monotonic) }) {
      let user = work.table.user(of: work.credentials)
      users.withLock { users in
        if user != nil, users.count >= Self.maximumCachedCount, let other = users.keys.randomElement() {
          users[other] = nil
        }
        if let user, let hash = work.table.hashes[user] { users[key.digest] = (user, hash) }
      }
      for reply in queue.withLock({ $0.finish(key) }) { reply(user) }
    }
  }
}

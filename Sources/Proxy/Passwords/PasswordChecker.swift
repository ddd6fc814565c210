// Checks passwords on a thread of its own, because one hash may take longer than a thousand requests. It remembers successes.

package import Kernel
package import Primitives
internal import Synchronization

package final class PasswordChecker: Sendable {
  /// A keyed digest of credentials and of their file's content, so the cache holds no password and a changed file matches no entry.
  package struct Key: Hashable, Sendable {
    fileprivate let high: UInt64
    fileprivate let low: UInt64
  }
  /// It gets the user's name, or nil for wrong credentials.
  package typealias Reply = @Sendable ([UInt8]?) -> Void
  package typealias Queue = PasswordQueue<Key, (table: PasswordTable, credentials: [UInt8]), Reply>

  /// A request that waits longer is refused.
  package static let timeout = TimeSpan.seconds(10)
  /// Longer credentials are wrong.
  package static let maximumCredentialByteCount = 1024
  /// Beyond it, each new entry replaces another.
  private static let maximumCachedCount = 16_384

  private let secret: [UInt64] = (0..<4).map { _ in .random(in: 0 ... .max) }
  private let queue = Mutex(Queue())
  private let users = Mutex<[Key: [UInt8]]>([:])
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

  package func key(of credentials: UnsafeBufferPointer<UInt8>, file: UInt64) -> Key {
    Key(
      high: SipHash.tag(credentials, key: (secret[0] ^ file, secret[1])),
      low: SipHash.tag(credentials, key: (secret[2] ^ file, secret[3])))
  }

  package func cachedUser(_ key: Key) -> [UInt8]? { users.withLock { $0[key] } }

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
        users[key] = user
      }
      for reply in queue.withLock({ $0.finish(key) }) { reply(user) }
    }
  }
}

// A response on its way into the store. One worker owns it. A capture that is released unfinished leaves nothing behind.

internal import HTTP1
package import Primitives

package final class Capture {
  package enum Failure: Error {
    case tooLarge, full

    package var skip: Skip { self == .full ? .full : .tooLarge }
  }

  /// The first room for a body. It grows with the bytes that have come, so a client that reads nothing holds little.
  private static let firstByteCount: Int = 16 * 1024
  /// The objects of a copy and the allocator's share, in bytes.
  static let overhead: Int = 320

  private let store: CopyStore
  private let page: Page
  private let label: Copy.Label
  private let isWarming: Bool
  private let headByteCount: Int
  /// Of head and body.
  private let largestByteCount: Int
  private var block: Block?

  /// `head` is the server's without its hop-by-hop headers. `length` is -1 if it is unknown.
  package init(_ claim: CopyStore.Claim, head: Text, length: Int64, variant: Variant, largestAge: Int64?, now: Instant)
    throws(Failure)
  {
    let fields: HeadFields = HeadFields(head)
    let statusLine: Text = Text(rebasing: head[...(head.firstIndex(of: 10) ?? 0)])
    (store, page, isWarming) = (claim.store, claim.page, claim.isWarming)
    label = Copy.Label(
      variant: variant, client: claim.client, accept: claim.accept, madeAt: now, firstAge: Copy.age(in: fields),
      largestAge: largestAge)
    headByteCount = fields.reduce(statusLine.count) { $0 + (Copy.omits($1.name) ? 0 : $1.line.count) }
    let largest: Int = claim.store.largestByteCount
    largestByteCount = headByteCount + (length < 0 ? largest : min(largest, Int(length)))
    guard length <= Int64(largest) else { throw .tooLarge }
    try move(toCapacity: min(largestByteCount, headByteCount + Self.firstByteCount))
    block?.append(statusLine)
    for field in fields where !Copy.omits(field.name) { block?.append(field.line) }
  }

  deinit { store.endClaim(of: page) }

  package func append(_ content: Text) throws(Failure) {
    guard let (count, capacity) = block.map({ ($0.count + content.count, $0.capacity) }) else { return }
    guard count <= largestByteCount else { throw .tooLarge }
    if count > capacity { try move(toCapacity: min(max(count, 2 * capacity), largestByteCount)) }
    block?.append(content)
  }

  /// The body is complete. Nil if the page has been deleted, purged or evicted meanwhile.
  package func finish() -> Copy? {
    if let own = block, own.count < own.capacity - own.capacity / 8 { try? move(toCapacity: own.count) }
    guard let block = block.take() else { return nil }
    let copy: Copy = Copy(block, headByteCount: headByteCount, label, ids: page.ids)
    return store.add(copy, to: page, isWarm: isWarming) ? copy : nil
  }

  private func move(toCapacity capacity: Int) throws(Failure) {
    guard let next = store.makeBlock(capacity: capacity, overhead: Self.overhead + label.variant.byteCount) else {
      throw .full
    }
    if let block { next.append(block.text) }
    block = next
  }
}

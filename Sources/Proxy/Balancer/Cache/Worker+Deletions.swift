// Requests and responses that end the use of a copy, here and on the other members.

internal import Cache
internal import HTTP1
internal import Routing
internal import TLS

extension Worker {
  /// A request with an unsafe method has its route, and its head is in the receive area (RFC 9111, section 4.4).
  @inline(never)
  mutating func noteChange(_ client: Client, _ head: RequestHead) {
    guard head.method != .other,
      let record = route(of: client)?.pointee.layers?.pointee.cache ?? listenerLayers(client)?.pointee.cache
    else { return }
    let isSignedIn: Bool =
      route(of: client)?.pointee.auth != nil || client.pointee.pinned.exists
      || secureSession(of: client)?.certificateField.isEmpty == false
      || record.pointee.rule.hasCredentials(HeadFields(head, of: receiveStart, scratch: headScratch))
    var key: TextOutput = TextOutput(scratch + scratchByteCount / 2, capacity: CacheKey.largestByteCount)
    _ = CacheKey.begin(
      record.pointee.rule, port: 0, isSecure: false, host: head.host.text(of: receiveStart),
      target: head.path.text(of: receiveStart), in: &key)
    guard !key.hasOverflowed, isSignedIn || head.method != .post else { return }
    layers(of: client).pointee.cache.role = isSignedIn ? .changes : .mayChange
    layers(of: client).pointee.cache.changedID = CacheKey(key.text).urlID
  }

  func finishChange(_ client: Client, _ layer: CacheLayer, status: Int) {
    guard layer.role == .changes ? status < 400 : (201...204).contains(status) else { return }
    shared.cache.announce(
      layer.changedID, client: bit(of: client), hadCopy: shared.cache.store.outdate(layer.changedID, at: now))
  }

  func deleteCopies(of key: CacheKey, _ client: Client, status: Int) {
    let isRefusal: Bool = status == 401 || status == 403
    if isRefusal && isInOutage(client.pointee.exchange.pool) { return }
    // Every member fetches the warm pages itself.
    guard let hadCopy = shared.cache.store.delete(key, isRefusal: isRefusal, now: now), !client.pointee.isVisit else {
      return
    }
    shared.cache.announce(key.id, client: bit(of: client), hadCopy: hadCopy)
  }
}

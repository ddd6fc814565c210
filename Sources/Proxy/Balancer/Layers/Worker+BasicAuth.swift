// HTTP basic authentication (RFC 7617). Known credentials pass at once, and others wait for the checker's thread.

internal import Balancing
internal import HTTP1
internal import Passwords
internal import Primitives

extension Worker {
  /// A declined request is admitted.
  mutating func checkPassword(
    _ index: ClientIndex, _ client: Client, _ head: RequestHead, _ count: Int, _ auth: AuthRecord
  ) -> Handling {
    guard case .basic(let users, let unmanaged, let challenge) = auth.method else {
      preconditionFailure("the route has passwords")
    }
    let (layers, checker, table) = (layers(of: client), unmanaged.takeUnretainedValue(), users.takeUnretainedValue())
    func refused(_ status: Int, _ reason: StaticString) -> Handling {
      (layers.pointee.auth, client.pointee.exchange.notes.ending) =
        status == 401 ? (.wrongPassword, .unauthorized) : (.timedOut, .authBusy)
      takeWholeBody(client, head, count)
      answer(index, client, status: status, reason, retryAfterSeconds: status == 401 ? 0 : 1)
      return .taken
    }
    if layers.pointee.auth == .timedOut { return refused(503, "the password could not be checked in time") }
    guard layers.pointee.auth != .wrongPassword, let credentials = credentials(head) else {
      buffers.append(challenge, to: &layers.pointee.responseLines)
      return refused(401, "a valid user name and password are required")
    }
    let key = checker.key(of: credentials, in: table, version: auth.identity)
    if let user = checker.cachedUser(key, in: table) {
      buffers.append(user, user.count, to: &layers.pointee.user)
      layers.pointee.auth = .admitted(auth.identity)
      return .declined
    }
    let (token, source) = (EventToken(index, client), Rendezvous.key(of: client.pointee.source))
    let admission = checker.submit(key, Array(credentials), to: table, source: source) {
      [mailbox] user in
      mailbox.post(.passwordChecked(token, key, user: user))
    }
    switch admission {
    case .sourceIsFull: return refused(429, "too many passwords from your address are waiting to be checked")
    case .queueIsFull: return refused(503, "too many passwords are waiting to be checked")
    case .queued:
      setAside(client, head, count, as: .hashing(auth.identity, key))
      timers.set(index, tick &+ Snapshot.ticks(PasswordChecker.timeout))
      return .taken
    }
  }

  /// Nil also for several headers, since the application might believe the one that was not checked.
  private func credentials(_ head: RequestHead) -> Text? {
    var values = FieldValues(named: Text("authorization"), in: head)
    guard var value = values.next(receiveStart)?.text(of: receiveStart), values.next(receiveStart) == nil,
      value.take(upTo: " ").spells("basic"), (1...PasswordChecker.maximumCredentialByteCount).contains(value.count)
    else { return nil }
    return value.trimmed
  }

  mutating func passwordChecked(_ token: EventToken, _ key: PasswordChecker.Key, user: [UInt8]?) {
    let client = clients[token.client]
    guard token.isFor(client.pointee.generation), let layers = client.pointee.exchange.layers,
      case .hashing(let identity, key) = layers.pointee.auth
    else { return }
    if let user { buffers.append(user, user.count, to: &layers.pointee.user) }
    resumeAfterAuth(token.client, client, as: user == nil ? .wrongPassword : .admitted(identity))
  }
}

// The work of `afloat join`: it shows the invitation to one core member after another, and stores the key that it gets.

internal import APIModel
internal import AgentKit
internal import Control
internal import Cryptography
internal import Kernel
internal import Primitives
internal import TLS
internal import Zone

enum ZoneJoin {
  private struct Rejected: Error, CustomStringConvertible { let description: String }

  private static let connectTime = TimeSpan.milliseconds(1_500)
  private static let answerTime = TimeSpan.seconds(10)

  /// Returns the name of the cluster. Errors describe themselves for the operator.
  static func join(_ order: JoinOrder) throws -> String {
    guard let (identity, key) = ZoneIdentity.read(token: order.invitation),
      case .invited(let invitation) = identity.holder
    else {
      throw StartFailure("the invitation is invalid or incomplete (copy the whole line that `afloat invite` prints)")
    }
    Host.ignoreBrokenPipes()
    let known: ServerCredentials? = try? ServerCredentials.load(from: order.stateDirectory)
    // The members may have forgotten this server, and its agent may not know that yet.
    let isRevoked: Bool = known.map { known in order.core.contains { isForgotten(known, at: $0) } } ?? false
    if let known, !isRevoked, known.name == order.name,
      Set(known.labels) == Set(invitation.labels),
      known.keys.contains(where: { $0.id == identity.keyID })
    {
      try CoreHints(directory: order.stateDirectory).leave(
        order.core.filter { !known.core.map(\.endpoint).contains($0) })
      return known.cluster
    }
    let message = JoinMessage(
      name: order.name, claim: try claim(in: order.stateDirectory, replacesKey: isRevoked),
      facts: ServerCredentials.facts(keyIDs: [identity.keyID]), isDrained: order.isDrained ? true : nil)
    var mayChange = false
    var faults: [(words: String, at: Endpoint)] = []
    for endpoint in order.core {
      let answer: CoreMessage
      do { answer = try ask(endpoint, message, as: identity, key: key) } catch {
        faults.append(("\(error)", endpoint))
        mayChange = mayChange || !(error is Rejected)
        continue
      }
      if case .dismissed(let words, let isFinal, let isTemporary, _) = answer {
        mayChange = mayChange || isTemporary == true
        faults.append((words, endpoint))
        // One member that reaches a server is enough to keep its name, although the next may not reach it.
        if isTemporary == true { break }
        // An earlier, unfinished join with this claim was forgotten since.
        guard isFinal else { continue }
        try Files.remove(claimPath(order.stateDirectory))
        break
      }
      guard case .welcome(let serial, let key, let standing) = answer else { continue }
      try ServerCredentials(
        name: order.name, serial: serial, joined: Clock.unixNanoseconds, keys: [key], cluster: standing.cluster,
        core: standing.core,
        labels: standing.labels, coreNames: order.coreNames.isEmpty ? nil : order.coreNames
      ).save(in: order.stateDirectory)
      try Files.remove(claimPath(order.stateDirectory))
      // A repeated join does not change the record.
      guard standing.hasDrain || !order.isDrained else {
        throw StartFailure(
          "the server has joined but is not drained, because an earlier attempt had no --drained (run afloat drain)")
      }
      return standing.cluster
    }
    let isAlike = faults.count > 1 && faults.allSatisfy { $0.words == faults[0].words }
    let words = "cannot join:" + (isAlike ? " \(faults[0].words)" : faults.map { "\n  \($0.at): \($0.words)" }.joined())
    throw mayChange ? JoinPostponed(words) : StartFailure(words)
  }

  /// Sends no `hello`, which would count as the return of the server's agent.
  private static func isForgotten(_ known: ServerCredentials, at endpoint: Endpoint) -> Bool {
    let key: ServerKey = known.keys[0]
    let response: CoreMessage? = try? ask(
      endpoint, ServerMessage.ask(id: 0, request: .show, needsMajority: nil),
      as: ZoneIdentity(keyID: key.id, .server(known.name, known.serial)), key: Hexadecimal.bytes(key.secret) ?? [])
    guard case .dismissed(_, let isFinal, _, _)? = response else { return false }
    return isFinal
  }

  private static func claimPath(_ directory: String) -> String { directory + "/join.claim" }

  /// The claim is on the disk before the core sees it, so a join that was cut short can be repeated.
  private static func claim(in directory: String, replacesKey: Bool) throws -> String {
    do {
      try Files.makeDirectories(directory, mode: 0o700)
      let known = try? ServerCredentials.load(from: directory)
      guard replacesKey || !Files.exists(ServerCredentials.path(in: directory)) else {
        let words =
          known.map {
            "has joined \($0.cluster) as \($0.name) already, with the labels [\($0.labels.joined(separator: ", "))]"
          } ?? "has a damaged key from an earlier join"
        throw StartFailure(
          "this machine \(words) (run `afloat leave` first, or `afloat leave --force` if no core member is reachable)")
      }
      if let bytes = try Files.readIfThere(claimPath(directory), limit: 32), bytes.count == 32 {
        return Hexadecimal.text(bytes)
      }
      let bytes = SecureRandom.bytes(32)
      try Files.replace(claimPath(directory), with: bytes, mode: 0o600)
      return Hexadecimal.text(bytes)
    } catch let error as SystemError {
      throw StartFailure("\(error)\(error.code == SystemError.accessDenied ? " (run as root)" : "")")
    }
  }

  private static func ask(_ endpoint: Endpoint, _ message: some Encodable, as identity: ZoneIdentity, key: [UInt8])
    throws
    -> CoreMessage
  {
    let poller = try Poller(capacity: 1)
    let connection = try ChannelConnection.dial(endpoint, as: identity, key: key, try ChannelTLS(), poller, token: 0)
    _ = connection.enqueue(try ChannelFrame.frame(of: message) ?? [])
    var buffer = [UInt8](repeating: 0, count: ChannelConnection.readByteCount)
    var answer: CoreMessage?
    while true {
      let left = connection.startedAt + (connection.phase == .connecting ? connectTime : answerTime) - Clock.monotonic
      guard left > .zero else {
        throw StartFailure(
          "no response (is the member up, and does the firewall allow TCP port \(endpoint.port)?)")
      }
      guard poller.wait(timeout: left) > 0 else { continue }
      do {
        _ = try connection.advanceHandshake()
        try connection.flush(now: Clock.monotonic, poller)
        try buffer.withUnsafeMutableBytes {
          try connection.receiveFrames(now: Clock.monotonic, into: $0) {
            answer = try ChannelFrame.decode(CoreMessage.self, from: $0)
          }
        }
      } catch  where connection.phase == .handshaking && connection.session?.hasGotAlert == true {
        throw Rejected(
          description:
            "the invitation is not accepted: it is for another cluster, or older than the cluster's key (\(error)); "
            + "run `afloat invite` on a core member to get a new one")
      } catch  where connection.phase == .handshaking {
        throw StartFailure(
          "the member closed the connection: it is busy, or this is not the port that servers join on "
            + "(cluster.zone_port, usually \(ZoneTerms.usualPort))"
        )
      } catch {
        // The core closes right behind its answer.
        if answer == nil { throw error }
      }
      if let answer { return answer }
    }
  }
}

// The failed requests and the busiest clients of one worker. Only that worker writes, and the main thread reads when the agent asks.

internal import Control
internal import Kernel
internal import Primitives
internal import Synchronization

final class RequestRecorder: Sendable {
  let failures: Mutex<FailureStore> = Mutex(FailureStore())
  let clients: Mutex<ClientTable> = Mutex(ClientTable(seed: .random(in: 0 ... .max)))
}

extension [RequestRecorder] {
  func respond(to query: RecentQuery) -> RecentRequests {
    switch query {
    case .errors(let limit, let id): return RecentRequests(errors: errors(Swift.max(0, limit), id: id))
    case .clients(let limit):
      let now: Instant = Clock.monotonic
      let counts: [ClientCount] = flatMap { recorder in recorder.clients.withLock { $0.counts(now: now) } }
      return RecentRequests(clients: ClientCount.busiest(Swift.max(0, limit), of: counts))
    }
  }

  private func errors(_ limit: Int, id: String?) -> [RecordedRequest] {
    let number: UInt64? = id.flatMap { UInt64($0, radix: 16) }
    var newest: [FailureRecord] = []
    for recorder in self {
      // The worker waits only for this copy.
      var records: [FailureRecord] = recorder.failures.withLock { $0.all }
      if let id { records.removeAll { !$0.has(id: id, number: number) } }
      newest = (newest + records).newest(limit, share: { $0.share }, time: { $0.endedAt.nanoseconds })
    }
    let offset: Int64 = Clock.unixNanoseconds - Clock.monotonic.nanoseconds
    return newest.map { $0.request(unixOffset: offset, withAdvice: id != nil) }
  }
}

// One cell of the table of ejection: two servers, their clients, and a balancer. Times are milliseconds.

import Primitives

struct Cell: CustomStringConvertible, Sendable {
  enum Trouble: CaseIterable {
    case status500, status502, hang, closed, pages
    case stranger, sharedPage, slowReports, longPolls, cancelledDownloads
    /// Only requests with a session fail, so no anonymous request proves anything.
    case sessions
    case allHang
    /// One page of the first server has a bug, and gets three of ten requests. Control requests fail only for the start page.
    case buggyPage, buggyStartPage

    static let faults: [Trouble] = [.status500, .status502, .hang, .closed, .pages]
    static let lookAlikes: [Trouble] = [.stranger, .sharedPage, .slowReports, .longPolls, .cancelledDownloads]
  }
  enum Pool: CaseIterable { case plain, cookie, source, backup, canary }

  var trouble: Trouble
  var pool: Pool
  var visitors: Int
  var addresses: Int
  var hasMonitor = false
  var isPatient = true
  var rate: Int

  static func all(_ trouble: Trouble) -> [Cell] {
    Pool.allCases.flatMap { pool in
      [(1, 1), (3, 3), (20, 20), (20, 1)].flatMap { visitors, addresses in
        (0..<12).map {
          Cell(
            trouble: trouble, pool: pool, visitors: visitors, addresses: addresses, hasMonitor: $0 & 1 == 1,
            isPatient: $0 & 2 == 0,
            rate: [1, 6, 50][$0 / 4])
        }
      }
    }
  }

  var description: String {
    "\(trouble) \(pool), \(visitors) visitors at \(addresses), \(rate)/s\(hasMonitor ? ", monitor" : "")\(isPatient ? "" : ", impatient")"
  }
}

enum Page { case ordinary, file, broken, buggy, provoked, slow, download, control }

/// What a server does with a request, and after how long.
struct Response {
  enum Kind { case good, error, closed, none }

  var kind: Kind
  var time = 20
}

protocol SimulatedBalancer {
  /// Afloat repeats a GET on another server after a closed connection.
  var retries: Bool { get }
  func isOut(_ server: Int) -> Bool
  mutating func advance(to now: Int, _ respond: (Int, Page) -> Response)
  mutating func sent(to server: Int, at now: Int)
  /// `isGone`: the client has left earlier.
  mutating func ended(_ kind: Response.Kind, of page: Page, at server: Int, address: Int, isGone: Bool, now: Int)
  mutating func abandoned(at server: Int, address: Int, now: Int)
}

struct SimulatedSite<Balancer: SimulatedBalancer> {
  static var responseTimeout: Int { 10_000 }
  private static var begin: Int { 10_000 }

  private struct Pending {
    enum Step { case response(Response.Kind), abandonment, lateResponse(Response.Kind) }

    let at: Int
    let step: Step
    let server: Int
    let visitor: Int
    let page: Page
  }

  let cell: Cell
  var balancer: Balancer
  /// Of the visitors' pages since the trouble began.
  private(set) var (failed, total) = (0, 0)
  private(set) var hasEjected = false
  private var random: SeededRandom
  /// The latest comes first.
  private var pending: [Pending] = []
  private var cookies: [Int]
  private var (now, turn) = (0, 0)
  private let (monitor, stranger): (Int, Int)

  init(_ cell: Cell, _ balancer: Balancer, seed: UInt64) {
    (self.cell, self.balancer, random) = (cell, balancer, SeededRandom(seed: seed))
    (monitor, stranger) = (cell.visitors, cell.visitors + 1)
    cookies = (0..<cell.visitors + 2).map { $0 % 2 }
    cookies[stranger] = 0
  }

  /// Server 0 has the trouble for 120 s.
  mutating func run() {
    for arrival in stride(from: 0, to: Self.begin + 120_000, by: 1_000 / cell.rate) {
      pass(until: arrival)
      let isNewSecond = arrival % 1_000 < 1_000 / cell.rate
      if cell.hasMonitor, isNewSecond { send(.file, from: monitor) }
      if cell.trouble == .stranger, now >= Self.begin { send(.provoked, from: stranger) }
      if now >= Self.begin { total += 1 }
      send(nextPage(), from: Int(random.below(UInt64(cell.visitors))))
    }
    pass(until: now + Self.responseTimeout)
  }

  private mutating func nextPage() -> Page {
    guard now >= Self.begin else { return .ordinary }
    return switch cell.trouble {
    case .sharedPage where random.chance(1, in: 10): .broken
    case .buggyPage where random.chance(3, in: 10), .buggyStartPage where random.chance(3, in: 10): .buggy
    case .slowReports where random.chance(1, in: 10), .longPolls where random.chance(1, in: 3): .slow
    case .cancelledDownloads where random.chance(1, in: 2): .download
    default: .ordinary
    }
  }

  private static func response(of server: Int, to page: Page, _ cell: Cell, isTroubled: Bool) -> Response {
    switch page {
    case .broken, .provoked: return Response(kind: .error)
    case .slow: return Response(kind: .good, time: 8_000)
    case .ordinary, .file, .buggy, .download, .control: break
    }
    guard isTroubled, server == 0 || cell.trouble == .allHang else { return Response(kind: .good) }
    return switch cell.trouble {
    case .status500, .status502: Response(kind: .error)
    case .pages where page != .file, .sessions where page == .ordinary: Response(kind: .error)
    case .buggyPage where page == .buggy, .buggyStartPage where page == .buggy || page == .control:
      Response(kind: .error)
    case .hang, .allHang: Response(kind: .none, time: responseTimeout)
    case .closed: Response(kind: .closed)
    default: Response(kind: .good)
    }
  }

  private func address(of visitor: Int) -> Int {
    visitor == monitor ? 30 : visitor == stranger && cell.addresses == cell.visitors ? 32 : visitor % cell.addresses
  }

  private mutating func choose(for visitor: Int) -> Int {
    var server = 0
    switch cell.pool {
    case .cookie where visitor != monitor: server = cookies[visitor]
    case .plain, .cookie: (server, turn) = (turn % 2, turn + 1)
    case .source: server = address(of: visitor) % 2
    case .canary: server = address(of: visitor) % 4 == 0 ? 0 : 1
    case .backup: break
    }
    if balancer.isOut(server), !balancer.isOut(1 - server) { server = 1 - server }
    cookies[visitor] = server
    return server
  }

  private mutating func send(_ page: Page, from visitor: Int, to given: Int? = nil) {
    let server = given ?? choose(for: visitor)
    let response = Self.response(of: server, to: page, cell, isTroubled: now >= Self.begin)
    balancer.sent(to: server, at: now)
    // The client leaves in the middle of the body, which tells the balancer nothing.
    if page == .download { return }
    func schedule(_ step: Pending.Step, after time: Int) {
      var place = pending.count
      while place > 0, pending[place - 1].at <= now + time { place -= 1 }
      pending.insert(Pending(at: now + time, step: step, server: server, visitor: visitor, page: page), at: place)
    }
    if cell.isPatient || response.time <= 2_000 { return schedule(.response(response.kind), after: response.time) }
    schedule(.abandonment, after: 2_000)
    schedule(.lateResponse(response.kind), after: response.time)
  }

  private mutating func pass(until end: Int) {
    while let next = pending.last, next.at <= end {
      pending.removeLast()
      advance(to: next.at)
      finish(next)
    }
    advance(to: end)
  }

  private mutating func advance(to time: Int) {
    now = time
    balancer.advance(to: now) { [cell, now] in Self.response(of: $0, to: $1, cell, isTroubled: now >= Self.begin) }
    hasEjected = hasEjected || balancer.isOut(0) || balancer.isOut(1)
  }

  private mutating func finish(_ one: Pending) {
    let (address, counts) = (address(of: one.visitor), one.page == .ordinary)
    switch one.step {
    case .lateResponse(let kind):
      balancer.ended(kind, of: one.page, at: one.server, address: address, isGone: true, now: now)
    case .abandonment:
      balancer.abandoned(at: one.server, address: address, now: now)
      if counts { failed += 1 }
    case .response(let kind):
      balancer.ended(kind, of: one.page, at: one.server, address: address, isGone: false, now: now)
      if kind == .closed, balancer.retries { return send(one.page, from: one.visitor, to: 1) }
      if kind != .good, counts { failed += 1 }
      if kind == .good, counts, cell.trouble == .pages { for _ in 0..<2 { send(.file, from: one.visitor) } }
    }
  }
}

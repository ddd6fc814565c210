// One seeded history of a dynamic site behind a router and a fixed site, with a bystander who replays their datagrams.

internal import Primitives
internal import Sites

package struct DynamicSiteSimulation {
  private struct Packet {
    var bytes: [UInt8]
    /// The source of a hello, or the destination of a challenge.
    var endpoint: Endpoint
    var due: Instant
  }

  private static let bystander = Endpoint(address: IPAddress(v4: 0xc000_0201), port: 7078)
  /// An old address may count as confirmed for this long: the lifetime of a challenge, and then that of its result.
  private static let longestError = TimeSpan.seconds(3)

  package private(set) var violation: String?
  package private(set) var log: [String] = []
  package private(set) var faultCount = 0
  private var random: SeededRandom
  private var now = Instant(nanoseconds: 1)
  private let homeTerms = terms("home", "vps")
  private let fixedTerms = terms("vps", "home")
  private var home: OwnAddress
  private var fixed: AddressVerifier?
  private let hasLookup: Bool
  private var outside = Endpoint(address: IPAddress(v4: 0xc633_6401), port: 7078)
  private var lostAt: [IPAddress: Instant] = [:]
  /// The addresses whose ports have been open at some time.
  private var opened: Set<IPAddress> = []
  private var (isLineUp, isForwarded) = (true, true)
  private var (lossPercent, longestDelay): (UInt64, UInt64) = (0, 20)
  private var (flying, recorded): ([Packet], [Packet]) = ([], [])
  private var check: (job: AddressVerifier.Check, result: PortVerdict, due: Instant)?

  private static func terms(_ own: String, _ other: String) -> SiteTerms {
    SiteTerms(own: SiteID(own), others: [SiteID(other)], needsMajority: false, deadAfter: .seconds(1), names: [])
  }

  package init(seed: UInt64) {
    (random, hasLookup) = (SeededRandom(seed: seed), seed % 2 == 0)
    home = OwnAddress(stored: nil, boot: 1, now: Instant(nanoseconds: 1))
    startFixed()
    for _ in 0..<30 where violation == nil {
      run(for: .milliseconds(Int64(random.below(random.chance(1, in: 2) ? 300 : 6_000))))
      plantFault()
    }
    settle()
  }

  private mutating func startFixed() {
    (fixed, check) = (AddressVerifier(of: homeTerms.own, boot: random.next() | 1, now: now), nil)
  }

  private mutating func changeAddress() {
    lostAt[outside.address] = now
    outside = Endpoint(address: IPAddress(v4: UInt32(outside.address.low) + 1), port: outside.port)
  }

  private mutating func plantFault() {
    let kind = random.below(10)
    faultCount += 1
    log.append("\(now.nanoseconds / 1_000_000) ms: fault \(kind) of a dynamic site")
    switch kind {
    case 0, 1: changeAddress()
    case 2: outside = Endpoint(address: outside.address, port: outside.port + 1)
    case 3: isLineUp = random.chance(2, in: 3)
    case 4: isForwarded.toggle()
    case 5: fixed = nil
    case 6, 7: startFixed()
    case 8: home = OwnAddress(stored: home.state(homeTerms, now: now).address, boot: random.next() | 1, now: now)
    default: (lossPercent, longestDelay) = (random.below(40), 1 + random.below(600))
    }
  }

  private mutating func settle() {
    (isLineUp, lossPercent, longestDelay) = (true, 0, 20)
    if fixed == nil { startFixed() }
    for forwards in [false, true] {
      isForwarded = forwards
      run(for: .seconds(12))
      expect(forwards ? .confirmed(outside.address) : .unreachable(outside.address, .closed(80)))
      require(fixed?.address(fixedTerms, now: now) == (forwards ? outside.address : nil), "the fixed site disagrees")
      require(fixed?.endpoint == outside, "the link has an old endpoint")
    }
    isLineUp = false
    run(for: .seconds(2))
    changeAddress()
    isLineUp = true
    for _ in 0..<200 {
      run(for: .milliseconds(20))
      let isRight = home.state(homeTerms, now: now).address == outside.address
      require(isRight || !home.mayPublish(homeTerms, now: now), "an old address is published")
    }
    let last = outside.address
    fixed = nil
    run(for: .seconds(3))
    require(home.mayPublish(homeTerms, now: now) == hasLookup, "the survivor must publish only a looked-up address")
    changeAddress()
    run(for: .seconds(11))
    expect(hasLookup ? .lookedUp(outside.address) : .assumed(last))
  }

  private mutating func run(for span: TimeSpan) {
    for _ in 0..<span.milliseconds / 20 {
      now = now + .milliseconds(20)
      if now.nanoseconds / 1_000_000 % 100 == 0 { step() }
      let (moment, all) = (now, flying)
      flying = all.filter { $0.due > moment }
      for packet in all where packet.due <= moment { deliver(packet) }
      judge()
    }
  }

  private mutating func step() {
    if isForwarded { opened.insert(outside.address) }
    if isLineUp {
      for hello in home.hellos(ports: [ForwardedPort(80, isHTTP: true)], homeTerms, now: now) { send(hello, outside) }
      home.noteOnline(at: now, homeTerms)
    }
    if home.isProbeDue(homeTerms, now: now) { home.noteProbe(isLineUp && fixed != nil ? .serving : .down, began: now) }
    if hasLookup, home.isLookupDue(homeTerms, now: now) {
      home.noteLookup(isLineUp ? outside.address : nil, began: now, homeTerms)
    }
    if let (job, result, due) = check, due <= now {
      fixed?.finish(job, result, fixedTerms, now: now)
      check = nil
    }
    if check == nil, let job = fixed?.startCheck(fixedTerms, now: now) {
      let isOpen = isLineUp && isForwarded && job.address == outside.address
      check = (job, isOpen ? .open : .closed(80), now + .milliseconds(Int64(random.below(1_000))))
    }
    // The bystander's copy of the newest datagram may overtake the original.
    guard var copy = random.chance(1, in: 2) ? recorded.last : recorded.randomElement(using: &random) else { return }
    if random.chance(1, in: 2) { copy.endpoint = Self.bystander }
    deliver(copy)
  }

  private mutating func send(_ message: AddressMessage, _ endpoint: Endpoint) {
    let delay = TimeSpan.milliseconds(Int64(random.below(longestDelay)))
    let packet = Packet(bytes: message.bytes, endpoint: endpoint, due: now + delay)
    recorded.append(packet)
    if random.below(100) >= lossPercent { flying.append(packet) }
  }

  private mutating func deliver(_ packet: Packet) {
    guard let message = AddressMessage(packet.bytes[...]) else { return require(false, "a datagram cannot be read") }
    if let reply = fixed?.receive(message, from: packet.endpoint, fixedTerms, now: now) { send(reply, packet.endpoint) }
    if isLineUp, packet.endpoint == outside { home.receive(message, homeTerms, now: now) }
  }

  private mutating func judge() {
    require(fixed?.endpoint != Self.bystander, "a replay has moved the link")
    if let address = fixed?.address(fixedTerms, now: now) {
      require(opened.contains(address), "the fixed site uses an address whose ports were never open")
      require(now - (lostAt[address] ?? now) <= Self.longestError, "the fixed site uses an old address")
    }
    if home.mayPublish(homeTerms, now: now) {
      require(!opened.isEmpty, "a site whose ports were never open publishes its address")
    }
    guard case .confirmed(let address) = home.state(homeTerms, now: now) else { return }
    require(now - (lostAt[address] ?? now) <= Self.longestError, "an old address counts as confirmed")
  }

  private mutating func expect(_ state: OwnAddress.State) {
    let found = home.state(homeTerms, now: now)
    require(found == state, "the dynamic site's state is \(found) instead of \(state)")
  }

  private mutating func require(_ holds: Bool, _ message: String) {
    if !holds, violation == nil { violation = "\(now.nanoseconds / 1_000_000) ms: \(message)" }
  }
}

// The results of one server's probes. Silence counts only beside a response to a control question, so filters, stalls and this
// node's isolation prove nothing.

internal import Primitives

struct ProbedHost: Sendable {
  struct Evidence: Sendable {
    private static let roundCount: Int = 5

    private(set) var hasResponded: Bool = false
    /// In the last round that asked.
    private(set) var responds: Bool = false
    private(set) var missCount: Int = 0
    private var blindCount: Int = 0

    var fails: Bool { missCount >= Self.roundCount }
    /// The control question gets no responses.
    var isBlind: Bool { blindCount >= Self.roundCount }
    var isUnconfirmed: Bool { isBlind && !hasResponded }
    /// One more loss would change no verdict.
    var expectsSilence: Bool { !responds && (fails || isBlind) }

    mutating func note(response: Bool, control: Bool) {
      (responds, hasResponded) = (response, hasResponded || response)
      blindCount = control ? 0 : blindCount + 1
      if response || isBlind { missCount = 0 } else if control { missCount += 1 }
    }
  }

  /// Linux sends each peer one ICMP error a second for all ports, so a port is open only after so many rounds without one.
  private static let errorRoundCount: Int = 3

  var link: ProbeLink
  var mac: UInt64?
  var plan: ProbePlan = ProbePlan()
  private(set) var evidence: [ProbeQuestion: Evidence] = [:]
  /// The rounds that have asked this host in a row.
  private(set) var roundCount: Int = 0
  var responses: Set<ProbeQuestion> = []
  /// The responses that refuse a connection.
  var resets: Set<ProbeQuestion> = []
  /// By SYN: the largest IP packet that the server has last invited.
  var invitedSizes: [ProbeQuestion: Int] = [:]
  /// This round's questions, without their controls.
  private var asked: Set<ProbeQuestion> = []
  private var closedIn: [Endpoint: Int] = [:]

  init(link: ProbeLink) { self.link = link }

  /// A SYN shows it in both families, but a UDP listener has only the echo.
  var hasLargerMTU: Bool {
    invitedSizes.values.contains { $0 > link.mtu }
      || evidence.contains { if case .echo(_, .some) = $0.key { $0.value.fails } else { false } }
  }

  func expectsResponse(to question: ProbeQuestion) -> Bool {
    if question == .neighbour || asked.contains(question) {
      return evidence[question]?.expectsSilence != true
    }
    return asked.contains { plan.items[$0]?.control == question && evidence[$0]?.isBlind != true }
  }

  /// The questions to send. The controls go last, so a server's rate limit drops them first.
  mutating func beginRound() -> [ProbeQuestion] {
    evidence = evidence.filter { $0.key == .neighbour || plan.items[$0.key] != nil }
    invitedSizes = invitedSizes.filter { plan.items[$0.key] != nil && evidence[$0.key]?.fails != true }
    let due: [ProbeQuestion: ProbePlan.Item] = plan.items.filter { question, item in
      let known: Evidence = evidence[question] ?? Evidence()
      let period: Int = known.responds ? item.period : known.fails ? item.failingPeriod : 1
      return mac != nil && !item.isPassive && roundCount.isMultiple(of: period)
    }
    (asked, responses, resets) = (Set(due.keys), [], [])
    return [.neighbour] + asked + Set(due.values.map(\.control)).subtracting([.neighbour])
  }

  mutating func noteClosed(_ endpoint: Endpoint) {
    if plan.items[.openPort(endpoint)] != nil { closedIn[endpoint] = roundCount }
  }

  mutating func endRound(own: IPAddress, wasAsked: Bool, linkWorks: Bool) {
    closedIn = closedIn.filter { wasAsked && roundCount - $0.value < Self.errorRoundCount }
    roundCount = wasAsked ? roundCount + 1 : 0
    guard wasAsked, !responses.isEmpty else {
      mac = nil
      for question in Set(evidence.keys).union([.neighbour]) {
        evidence[question, default: Evidence()]
          .note(response: false, control: question == .neighbour && wasAsked && linkWorks)
      }
      return
    }
    evidence[.neighbour, default: Evidence()].note(response: true, control: true)
    for (question, item) in plan.items {
      if case .openPort(let endpoint) = question, item.isPassive || asked.contains(question) || !closedIn.isEmpty {
        // The errors for a stopped program name either address.
        let latest: Int? = [endpoint, Endpoint(address: own, port: endpoint.port)].compactMap { closedIn[$0] }.max()
        guard latest == nil || latest == roundCount - 1 else { continue }
        evidence[question, default: Evidence()].note(response: latest == nil, control: true)
      } else if asked.contains(question) {
        let response: Bool = isAnswered(question, control: item.control)
        evidence[question, default: Evidence()].note(response: response, control: responses.contains(item.control))
      }
    }
  }

  private func isAnswered(_ question: ProbeQuestion, control: ProbeQuestion) -> Bool {
    // An echo only asks for the address, which any other response from it shows too.
    if case .echo(let vip, nil) = question {
      return responses.contains { $0.address == vip }
        || evidence.contains {
          if case .datagram(let other) = $0.key { other.address == vip && $0.value.responds } else { false }
        }
    }
    // A port that is closed at both addresses is a matter for the checks. It may be one of a range.
    return responses.contains(question) && (!resets.contains(question) || resets.contains(control))
  }
}

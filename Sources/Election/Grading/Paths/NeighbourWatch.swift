// Probes one neighbour in rounds. Firewalls drop echoes and routers limit them, so lost echoes alone prove nothing: padded ARP
// requests or neighbour solicitations must be lost too.

package struct Probes: Equatable, Sendable {
  package var largeEchoes: Int = 0
  package var smallEchoes: Int = 0
  package var solicitations: Int = 0
  /// The solicitation is small and goes to the whole link, since the neighbour may have another hardware address by now.
  package var isSearch: Bool = false

  package init() {}
}

struct NeighbourWatch: Sendable {
  private static let burst: (large: Int, small: Int, solicitations: Int) = (8, 2, 2)
  /// One loss among this many solicitations is no fault.
  private static let windowSize: Int = 8
  /// A gateway may never accept large packets. It then gets bursts only at the start of each period of this length.
  private static let retryRounds: Int = 120

  private(set) var hasResponded: Bool = false
  private(set) var hasBeenClean: Bool = false
  /// Of the last round; nil if it allows no verdict.
  private(set) var isClean: Bool?
  private(set) var responds: Bool?
  private var roundCount: Int = 0
  private var isSilent: Bool = true
  /// The results of the padded solicitations since the echoes were last complete.
  private var window: [Bool] = []

  func probes(isLinkSuspect: Bool, isGateway: Bool) -> Probes {
    var probes: Probes = Probes()
    if isSilent { (probes.solicitations, probes.isSearch) = (1, true) }
    guard hasResponded else { return probes }
    if isGateway, !hasBeenClean, roundCount % Self.retryRounds > Self.windowSize {
      probes.smallEchoes = 1
    } else if isClean != false, !isLinkSuspect, window.isEmpty || window.count == Self.windowSize {
      if window.isEmpty { probes.largeEchoes = 1 } else { probes.solicitations = 1 }
    } else {
      (probes.largeEchoes, probes.smallEchoes) = (Self.burst.large, Self.burst.small)
      if !isSilent, isClean == false || !window.isEmpty { probes.solicitations = Self.burst.solicitations }
    }
    return probes
  }

  mutating func take(_ answered: Probes, of sent: Probes) {
    roundCount += 1
    isSilent = answered.largeEchoes + answered.smallEchoes + answered.solicitations == 0
    // A neighbour that ignores echoes misses every padded solicitation behind a wrong MTU, and still responds to a search.
    responds = !isSilent ? true : sent.isSearch || isClean == true ? false : nil
    guard exchange(&hasResponded, with: hasResponded || !isSilent) else { return isClean = isSilent ? false : nil }
    if sent.largeEchoes > 0, answered.largeEchoes >= sent.largeEchoes {
      (isClean, window) = (true, [])
    } else if sent.isSearch || sent.solicitations == 0
      || answered.largeEchoes == 0 && answered.smallEchoes >= Self.burst.small
    {
      // The responses to solicitations are small, so only echoes show that large packets do not arrive here.
      isClean = false
    } else {
      window = (window + (0..<sent.solicitations).map { $0 < answered.solicitations }).suffix(Self.windowSize)
      isClean = !isSilent && window.count { !$0 } <= window.count / Self.windowSize
    }
    hasBeenClean = hasBeenClean || isClean == true
  }
}

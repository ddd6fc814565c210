// Chooses the requests that count towards the busiest clients. A quiet worker counts every request. A busy one takes each with a
// probability of 1 / `weight` and counts it `weight` times, so the estimate has no bias and the cost does not grow with the load.

struct ClientSampler {
  /// The weight doubles after this many samples in one period, which lasts about a quarter of a second.
  static let sampleLimit: UInt64 = 16
  private static let largestShift: UInt64 = 24

  private var state: UInt64
  private var threshold: UInt64 = .max
  private var samples: UInt64 = 0
  /// The estimate for this period.
  private var requests: UInt64 = 0

  init(seed: UInt64) { state = seed }

  /// One step of Knuth's linear congruential generator. A fixed stride would miss clients that take turns.
  @inline(__always)  // once per request: a multiplication, an addition and a comparison
  mutating func takesNext() -> Bool {
    state = state &* 6_364_136_223_846_793_005 &+ 1
    return state <= threshold
  }

  /// The number of requests that the sample just taken stands for.
  mutating func weigh() -> UInt64 {
    let shift: UInt64 = UInt64(threshold.leadingZeroBitCount)
    requests &+= 1 &<< shift
    samples &+= 1
    if samples % Self.sampleLimit == 0, shift < Self.largestShift { threshold &>>= 1 }
    return 1 &<< shift
  }

  /// Aims at half the limit or more, if the next period is like the last. After a flood, every request soon counts again.
  mutating func beginPeriod() {
    let shift: Int = UInt64.bitWidth - (requests / Self.sampleLimit).leadingZeroBitCount
    threshold = .max &>> min(UInt64(shift), Self.largestShift)
    (samples, requests) = (0, 0)
  }
}

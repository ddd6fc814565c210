// The time of day by the members' clocks, for decisions that depend on a date. Afloat never sets a clock.

package import Primitives

package struct ClusterTime: Sendable {
  /// Clocks agree if they differ by less.
  package static let tolerance: TimeSpan = .seconds(300)

  private let own: ClockReading
  private let latest: TimeSpan
  /// From this node's clock to the last majority's, if that one is later and no majority of two or more exists now.
  package let lag: TimeSpan
  /// From this node's clock to the majority's, or without a majority of two or more to the latest known one.
  package let offset: TimeSpan
  /// The number of clocks that agree, or 0 if they are no majority of the known ones.
  package let majorityCount: Int

  /// The spans say how far other members' clocks are ahead. An absent member's clock may have been corrected since, so it only
  /// supports a present one. `agreed` is the clock of the last majority, which may have lost the time of a power cut.
  package init(_ own: ClockReading, others: [TimeSpan] = [], absent: [TimeSpan] = [], agreed: TimeSpan = .zero) {
    let present: [TimeSpan] = others + [TimeSpan.zero]
    let supporting: [TimeSpan] = absent.filter { one in present.contains { Self.agree($0, one) } }
    let all: [TimeSpan] = (present + supporting).sorted()
    let middle: TimeSpan = all[all.count / 2]
    let agreeing: Int = all.count { Self.agree($0, middle) }
    let majority: [TimeSpan] = 2 * agreeing > all.count ? present.filter { Self.agree($0, middle) }.sorted() : []
    self.own = own
    latest = present.max() ?? .zero
    majorityCount = majority.isEmpty ? 0 : agreeing
    let isConfirmed: Bool = !majority.isEmpty && agreeing > 1
    lag = isConfirmed ? .zero : max(agreed, .zero)
    offset = isConfirmed ? majority[majority.count / 2] : (present + absent + [agreed]).max() ?? .zero
  }

  package var isDisputed: Bool { majorityCount == 0 }
  package var isOutvoted: Bool { majorityCount > 1 && !Self.agree(offset, .zero) }

  /// For the end of a permission, which must rather come early than late.
  package var strictUnixNanoseconds: Int64 { own.unixNanoseconds + offset.nanoseconds }

  /// For the start of a permission, which one other clock must not prolong.
  package var agreedUnixNanoseconds: Int64 {
    majorityCount > 1 ? strictUnixNanoseconds : own.unixNanoseconds + lag.nanoseconds
  }

  /// This node's time, unless a majority contradicts it.
  package var trusted: ClockReading {
    isOutvoted ? ClockReading(unixNanoseconds: strictUnixNanoseconds, boot: own.boot) : own
  }

  /// From `trusted` to the latest clock, or 0 if they agree.
  package var leadSeconds: Int64 {
    let lead: TimeSpan = isOutvoted ? latest - offset : latest
    return lead < Self.tolerance ? 0 : lead.milliseconds / 1_000 + 1
  }

  /// A member that has just started gets no failback before a majority of all members has judged its clock.
  package func facts(memberCount: Int, isStarting: Bool) -> CheckFacts {
    if isOutvoted { return CheckFacts(.clock, fault: "its clock differs from the majority's") }
    if isStarting, 2 * majorityCount <= memberCount {
      return CheckFacts(.clockPending, fault: "its clock has not been compared yet")
    }
    return majorityCount > 1 ? CheckFacts(.clock, fault: nil) : CheckFacts()
  }

  private static func agree(_ one: TimeSpan, _ other: TimeSpan) -> Bool {
    abs((one - other).nanoseconds) < tolerance.nanoseconds
  }
}

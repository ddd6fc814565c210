// The desk's side towards receivers: the choice of the sender, the content and moment of a message, and retries.

package import Primitives

struct Outbox: Sendable {
  var duty = Duty(kinds: [])
  /// The records of the message in flight, each with the receipt that success will give it.
  var inFlight: [(record: AlertRecord, receipt: Receipt)] = []
  var isFromMinority = false
  var dueSince: Instant?
  /// The cluster's failures in a row, and the moment when that number last changed.
  var failures = (count: 0, at: Instant(nanoseconds: 0))
  /// Each message moves this on by `AlertTiming.pace`.
  var pacedUntil = Instant(nanoseconds: 0)
  /// Each message moves this on by `AlertTiming.quotaPace`. Nil for a receiver without a daily quota.
  var quotaUntil: Instant?

  func isOverQuota(_ now: Instant) -> Bool {
    quotaUntil.map { $0 - now >= AlertTiming.quotaPace * AlertTiming.quotaBurstCount } ?? false
  }
}

package struct ReceiverStanding: Equatable, Sendable {
  package var sender: NodeName?
  package var waiting: Int
  package var isFailing: Bool
  /// The latest failure of any node that has not succeeded since.
  package var fault: String?
}

extension AlertDesk {
  /// Ends a delivery. The receiver has the events with the ids in `accepted`, even after a fault. All others stay due.
  package mutating func finish(
    _ id: String, accepted: Set<String>, fault: String?, advice: RetryAdvice? = nil, now time: AlertTime
  ) -> [Effect] {
    guard var outbox = outboxes[id], outbox.duty.isSending else { return [] }
    let stamp = ledger.nextStamp(time)
    (outbox.duty.fault, outbox.duty.advice) = (fault.map(Fact.line), advice)
    let date = timeline.mark(time.instant, time)
    let told: [AlertRecord] = outbox.inFlight.filter { accepted.contains($0.record.eventID) }.map { sent in
      var (record, receipt) = sent
      (receipt.stamp, receipt.date) = (stamp, date)
      record.receipts[id] = receipt
      return record
    }
    publish(told, now: time.instant)
    if fault == nil {
      outbox.duty.sent += 1
      outbox.duty.failures = 0
      outbox.pacedUntil = max(outbox.pacedUntil, time.instant) + AlertTiming.pace
      outbox.quotaUntil = outbox.quotaUntil.map { max($0, time.instant) + AlertTiming.quotaPace }
      outbox.dueSince = nil
    } else {
      // Progress restarts the back-off on all nodes.
      if !told.isEmpty {
        outbox.duty.sent += 1
        outbox.duty.failures = 0
        outbox.failures.at = time.instant
      }
      outbox.duty.failures += 1
      outbox.duty.failedAt = stamp
    }
    (outbox.duty.isSending, outbox.inFlight) = (false, [])
    outboxes[id] = outbox
    return flush(time)
  }

  /// Changes only the fault that is shown.
  package mutating func show(_ id: String, fault: String?) { outboxes[id]?.duty.fault = fault.map(Fact.line) }

  /// A test message that arrives ends the back-off on all nodes.
  package mutating func tested(_ id: String, fault: String?) {
    show(id, fault: fault)
    guard fault == nil else { return }
    outboxes[id]?.duty.sent += 1
    outboxes[id]?.duty.failures = 0
  }

  package func standing(of id: String) -> ReceiverStanding {
    let duties = duties(id)
    let faults = duties.compactMap { name, duty in duty.fault.map { (duty.failedAt ?? 0, "on \(name): \($0)") } }
    return ReceiverStanding(
      sender: sender(id), waiting: untold(id).count, isFailing: duties.contains { $0.duty.failures > 0 },
      fault: faults.max { $0 < $1 }?.1)
  }

  private func duties(_ id: String) -> [(node: NodeName, duty: Duty)] {
    reports.compactMap { name, report in report.duties[id].map { (name, $0) } }
  }

  /// Only the sender's own failure changes the order, so two nodes in touch never both find themselves first.
  private func sender(_ id: String) -> NodeName? {
    first { report in report.duties[id].flatMap { $0.failedAt ?? report.seniority } }
  }

  /// A kind counts if any node's file asks for it, so an old file on the sender loses nothing. A receiver that knows of a problem
  /// learns of its end, even if its kind has been removed since.
  private func untold(_ id: String) -> [(record: AlertRecord, known: Receipt)] {
    let kinds = Set(duties(id).flatMap(\.duty.kinds))
    return ledger.records.values.compactMap { record in
      guard let known: Receipt = record.outdatedReceipt(of: id) else { return nil }
      let endsKnownProblem: Bool = record.fact.state == Fact.good && known.state != Fact.good
      return endsKnownProblem || kinds.contains(record.fact.kind) ? (record, known) : nil
    }
  }

  mutating func serve(_ id: String, _ reach: Reach, _ time: AlertTime) {
    guard var outbox = outboxes[id] else { return }
    defer { outboxes[id] = outbox }
    let (now, duties, untold) = (time.instant, duties(id), untold(id))
    let failures = duties.reduce(0) { $0 &+ $1.duty.failures }
    if failures != outbox.failures.count { outbox.failures = (failures, now) }
    if untold.isEmpty { outbox.duty.failures = 0 }
    let due = untold.filter { isConfirmed($0.record, now) && isDue($0.record, $0.known, time) }
    outbox.dueSince = untold.isEmpty ? nil : outbox.dueSince ?? (due.isEmpty ? nil : now)
    let lastFailed: Duty? = duties.map(\.duty).filter { $0.failures > 0 }.max { $0.failedAt ?? 0 < $1.failedAt ?? 0 }
    let retry: TimeSpan = AlertTiming.retry(afterFailures: failures, advice: lastFailed?.advice)
    let isUrgent: Bool = due.contains { $0.record.fact.isProblem && AlertKind.isCritical($0.record.fact.kind) }
    guard !due.isEmpty, let dueSince = outbox.dueSince, sender(id) == node,
      !duties.contains(where: { $0.duty.isSending }),
      failures == 0 || now - outbox.failures.at >= retry, isUrgent || !outbox.isOverQuota(now),
      outbox.pacedUntil - now < AlertTiming.pace * AlertTiming.burstCount,
      now - dueSince >= AlertTiming.gather || !isChanging(now)
    else { return }
    var events: [AlertEvent] = []
    for (record, known) in due {
      let isPlanned = record.fact.isPlanned ?? picture.tracks[record.fact.key]?.fact.isPlanned ?? false
      let receipt = self.receipt(for: record, after: known, isPlanned: isPlanned, time)
      var shown = record
      shown.date = date(of: record, now: time)
      // The holder's cause may arrive after the record was written.
      if record.fact.text.isEmpty { shown.fact.text = picture.tracks[record.fact.key]?.fact.text ?? "" }
      events.append(AlertEvent(shown, known: known, isFlapping: receipt.isFlapping))
      outbox.inFlight.append((record, receipt))
    }
    outbox.duty.isSending = true
    outbox.isFromMinority = !reach.isMajority
    effects.append(.deliver(Notice(events, reach: reach), to: id))
  }

  private func isChanging(_ now: Instant) -> Bool {
    picture.tracks.contains {
      $1.fact.kind != AlertKind.degraded.rawValue && now - $1.since < AlertTiming.settleDisputed
        && $1.fact.state != ledger.records[$0]?.fact.state ?? Fact.good
    }
  }

  /// A record from the other side of a partition may be out of date, so the sender compares it with its own picture.
  private func isConfirmed(_ record: AlertRecord, _ now: Instant) -> Bool {
    guard let track = picture.tracks[record.fact.key] else {
      return !record.isProvisional || record.fact.state == Fact.good
    }
    return track.fact.state == record.fact.state && track.isSettled(now)
  }

  /// Flapping holds back recoveries and repetitions. A receiver that believes a subject to be good is always told at once.
  private func isDue(_ record: AlertRecord, _ known: Receipt, _ time: AlertTime) -> Bool {
    guard known.isFlapping, timeline.age(of: record.date, time) < AlertTiming.calm else { return true }
    if record.fact.isProblem, known.state != record.fact.state { return true }
    return record.fact.state != Fact.good && timeline.age(of: known.date, time) >= AlertTiming.summary
  }

  private func receipt(for record: AlertRecord, after known: Receipt, isPlanned: Bool, _ time: AlertTime)
    -> Receipt
  {
    let goesOn =
      timeline.age(of: record.date, time) < AlertTiming.calm
      && timeline.age(of: known.date, time) < (known.isFlapping ? AlertTiming.summary * 2 : AlertTiming.calm)
    return Receipt(
      date: time.unixNanoseconds, state: record.fact.state, onsets: record.onsets,
      streak: (goesOn ? known.streak : 0) &+ (isPlanned ? 0 : 1))
  }
}

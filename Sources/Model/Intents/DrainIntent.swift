// A drain as it is stored: in the overrides for a member, and in its record for a joined server. The module Drains has the rules.

package import Primitives

package enum DrainOwner: Equatable, Sendable {
  case `operator`
  case reboot
  /// `afloat leave`, or `afloat members remove`.
  case leave
  case rolling(member: NodeName)

  private static let runPrefix: String = "rolling-"

  /// The user name of a run's drains. `id` has eight hexadecimal digits.
  package static func author(ofRun id: String) -> String { runPrefix + id }

  package var runMember: NodeName? { if case .rolling(let member) = self { member } else { nil } }

  fileprivate var text: String {
    switch self {
    case .operator: "operator"
    case .reboot: "reboot"
    case .leave: "leave"
    case .rolling(let member): "rolling:\(member)"
    }
  }

  fileprivate init?(text: String) {
    let run: DrainOwner? = NodeName(String(text.drop { $0 != ":" }.dropFirst())).map { .rolling(member: $0) }
    guard let known = [.operator, .reboot, .leave, run].compactMap(\.self).first(where: { $0.text == text }) else {
      return nil
    }
    self = known
  }

  /// Release 0.3.0 stores no owner, and reads it from the other fields.
  package init(inferredFrom drain: DrainIntent, isLeaving: Bool) {
    let author: [Substring] = drain.by.split(separator: "@")
    if isLeaving, drain.untilReboot || !drain.untilHealthy {
      self = .leave
    } else if drain.untilReboot || drain.untilHealthy {
      self = .reboot
    } else if drain.reason.isEmpty, author.count == 2, author[0].hasPrefix(Self.runPrefix),
      Hexadecimal.bytes(author[0].dropFirst(Self.runPrefix.count))?.count == 4, let member = NodeName(String(author[1]))
    {
      self = .rolling(member: member)
    } else {
      self = .operator
    }
  }
}

/// "Empty this node".
package struct DrainIntent: Equatable, Sendable {
  /// If the node is not empty at the deadline, the drain is reported as failed and goes on, or the connections are reset.
  package enum OnDeadline: String, Codable, Sendable { case fail, force }

  /// Longer texts are refused.
  package static let maximumTextByteCount = 200

  package var owner: DrainOwner
  package var reason: String
  package var sinceUnixNanoseconds: Int64
  /// Nil: none.
  package var deadlineUnixNanoseconds: Int64?
  package var onDeadline: OnDeadline
  /// The user and the node of the request: `root@n2`.
  package var by: String
  /// The node itself ends the drain after it has been restarted.
  package var untilReboot: Bool
  /// The restart only clears `untilReboot`, and a member ends the drain once the node is healthy.
  package var untilHealthy: Bool = false
  /// Hashes of the VIPs' requirements that the node failed before the drain. Nil if they are unknown.
  package var unmetRequirements: [UInt16]?

  package init(
    reason: String, sinceUnixNanoseconds: Int64, deadlineUnixNanoseconds: Int64? = nil, onDeadline: OnDeadline = .fail,
    by: String, untilReboot: Bool = false
  ) {
    owner = untilReboot ? .reboot : .operator
    self.reason = reason
    self.sinceUnixNanoseconds = sinceUnixNanoseconds
    self.deadlineUnixNanoseconds = deadlineUnixNanoseconds
    self.onDeadline = onDeadline
    self.by = by
    self.untilReboot = untilReboot
  }

  private mutating func readOwner(_ text: String?, isLeaving: Bool) {
    owner = text.flatMap(DrainOwner.init(text:)) ?? DrainOwner(inferredFrom: self, isLeaving: isLeaving)
  }

  func value(key: IntentKey) throws(IntentsFault) -> IntentValue {
    for (label, text) in [("reason", reason), ("user name", by)] {
      guard text.utf8.count <= Self.maximumTextByteCount else {
        throw .invalidValue(
          key: key.text, why: "the drain's \(label) is longer than \(Self.maximumTextByteCount) bytes")
      }
      guard text.unicodeScalars.allSatisfy({ $0.value >= 0x20 && !(0x7f...0x9f).contains($0.value) }) else {
        throw .invalidValue(
          key: key.text, why: "the drain's \(label) must not contain line breaks or other control characters")
      }
    }
    let released: [String: String?] = [
      "reason": reason, "since": String(sinceUnixNanoseconds), "deadline": deadlineUnixNanoseconds.map(String.init),
      "on-deadline": onDeadline.rawValue, "by": by, "until-reboot": untilReboot ? "yes" : nil,
      "until-healthy": untilHealthy ? "yes" : nil, "leaving": owner == .leave ? "yes" : nil,
    ]
    var fields: [String: String?] = released
    fields["owner"] = owner.text
    fields["unmet"] = unmetRequirements.map { $0.map(String.init).joined(separator: ",") }
    if let whole: IntentValue = try? IntentValue(fields, key: key) { return whole }
    // A drain of release 0.3.0 may fill the value already.
    return try IntentValue(released, key: key)
  }

  /// Nil unless all fields that this version needs are there and valid.
  init?(_ value: IntentValue) {
    guard let since = value["since"].flatMap({ Int64($0) }) else { return nil }
    var deadline: Int64?
    if let text = value["deadline"] {
      guard let number = Int64(text) else { return nil }
      deadline = number
    }
    // A later version may know more ways: taken as the harmless one.
    let onDeadline = value["on-deadline"].flatMap(OnDeadline.init) ?? .fail
    self.init(
      reason: value["reason"] ?? "", sinceUnixNanoseconds: since, deadlineUnixNanoseconds: deadline,
      onDeadline: onDeadline, by: value["by"] ?? "", untilReboot: value["until-reboot"] == "yes")
    untilHealthy = value["until-healthy"] == "yes"
    unmetRequirements = value["unmet"].map { $0.split(separator: ",").compactMap { UInt16($0) } }
    readOwner(value["owner"], isLeaving: value["leaving"] == "yes")
  }
}

extension DrainIntent: Codable {
  private struct Stored: Codable {
    var reason: String
    var sinceUnixNanoseconds: Int64
    var deadlineUnixNanoseconds: Int64?
    var onDeadline: OnDeadline
    var by: String
    var untilReboot: Bool
    var untilHealthy: Bool?
    var isLeaving: Bool?
    var owner: String?
    var unmet: [UInt16]?
  }

  package init(from decoder: any Decoder) throws {
    let stored: Stored = try Stored(from: decoder)
    self.init(
      reason: stored.reason, sinceUnixNanoseconds: stored.sinceUnixNanoseconds,
      deadlineUnixNanoseconds: stored.deadlineUnixNanoseconds, onDeadline: stored.onDeadline, by: stored.by,
      untilReboot: stored.untilReboot)
    (untilHealthy, unmetRequirements) = (stored.untilHealthy == true, stored.unmet)
    readOwner(stored.owner, isLeaving: stored.isLeaving == true)
  }

  package func encode(to encoder: any Encoder) throws {
    try Stored(
      reason: reason, sinceUnixNanoseconds: sinceUnixNanoseconds, deadlineUnixNanoseconds: deadlineUnixNanoseconds,
      onDeadline: onDeadline, by: by, untilReboot: untilReboot, untilHealthy: untilHealthy ? true : nil,
      isLeaving: owner == .leave ? true : nil, owner: owner.text, unmet: unmetRequirements
    ).encode(to: encoder)
  }
}

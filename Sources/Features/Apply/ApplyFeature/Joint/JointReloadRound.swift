// The steps of `reload --all`, and the judgement of the members' answers to one of them.

package import APIModel
package import AgentKit
internal import Control
package import Primitives

/// Each step may be repeated.
package enum JointReloadStep: Codable, Equatable, Sendable {
  /// Read and check the file, and keep its bytes.
  case prepare(isForced: Bool)
  /// Apply those bytes.
  case commit(by: String)
  /// Go back to the configuration before them.
  case revert
  case finish
}

package struct JointReloadRound: Sendable {
  package private(set) var accepted: [NodeName: APIReloadAnswer] = [:]
  /// Each line begins with a member's name.
  package private(set) var faults: [String] = []

  /// A member without an entry in `answers` was silent.
  package init(members: [NodeName], answers: [NodeName: ChannelAnswer]) {
    for member in members {
      switch answers[member] {
      case .reloaded(let answer)?: accepted[member] = answer
      case .recorded?: break
      case .refused(_, let error)?: faults += (error.lines ?? [error.error]).map { "\(member): \($0)" }
      default:
        faults.append(
          "\(member): its agent does not respond (start the agent, or run `afloat reload` on each of the other members)"
        )
      }
    }
  }

  /// Of the step `prepare`: nil if the files may be applied.
  package func refusal(allowsDifferent: Bool) -> Refusal? {
    guard faults.isEmpty else {
      return Refusal(
        .conflict, "the configuration check failed on at least one member, so nothing was applied", lines: faults)
    }
    let files = Dictionary(grouping: accepted, by: \.value.configuration)
    guard files.count > 1, !allowsDifferent else { return nil }
    let lines = files.map { digest, members in
      "\(members.map(\.key.text).sorted().joined(separator: ", ")): file checksum \(digest)"
    }
    return Refusal(
      .conflict, "the members' files differ, so nothing was applied; copy the same configuration file to every member",
      override: "--allow-different",
      lines: lines.sorted())
  }

  /// Of a step `commit` with faults.
  package func refusal(after revert: Self) -> Refusal {
    if revert.faults.isEmpty {
      return Refusal(
        .conflict, "the reload failed partway, so every member was rolled back to its previous configuration",
        lines: faults)
    }
    return Refusal(
      .unavailable,
      "the reload failed partway, and some members may be running the new file "
        + "(run `afloat members` to see which configuration each member runs)",
      lines: faults + revert.faults.map { "not rolled back on \($0)" })
  }
}

// The parts of the agent declare their own messages, and the names of cases and labels are the wire format of the channel.

import Foundation
import Testing

@Suite struct `Kinds on the agents' channel` {
  /// The cases of the enums whose name ends so.
  private func cases(of noun: String) throws -> [String] {
    let head = try Regex("^ *(package )?enum (\\w+Peer)?\(noun): Codable")
    return Repository.sources.filter { $0.room.hasPrefix("Agent") || $0.room.hasSuffix("Feature") }.flatMap { file in
      let lines = file.lines.map { $0.trimmingCharacters(in: .whitespaces) }
      return lines.indices.filter { lines[$0].contains(head) }.flatMap { start in
        lines[start...].prefix { $0 != "}" }.filter { $0.hasPrefix("case ") }.map { String($0.dropFirst(5)) }
      }
    }
  }

  static let released = [
    "Message": [
      "activity(id: UInt64, NodeActivity)", "voters(VotersMessage)", "endDrainTurn(UInt64)",
      "service(String, ServiceMessage, VoteMark)", "acme(ACMEMessage)", "alerts(AlertMessage)", "zone(RegisterPart)",
      "serverReports([NodeReport])", "adoption(AdoptionReport, asks: Bool)", "apply(ApplyMessage)",
    ],
    "Command": [
      "record(Intents)", "recordZone(RegisterPart)", "tellActivity", "move(APIMoveRequest)", "beginDrainTurn(UInt64)",
      "moveService(APIMoveRequest)", "chooseCopy(service: String, from: NodeName, acceptsLoss: Bool)",
      "commandMember(service: String, MemberCommand)", "reboot(boot: String)", "reload(id: UInt64, JointReloadStep)",
      "bundlePiece(content: String, index: Int)", "tellExpired",
    ],
  ]

  @Test(arguments: released) func `stay as they were released, and each belongs to one part`(
    _ noun: String, _ released: [String]
  ) throws {
    let found = try cases(of: noun)
    #expect(Set(released).subtracting(found) == [])
    #expect(Set(found.map { $0.prefix { $0 != "(" } }).count == found.count)
  }
}

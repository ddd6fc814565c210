// The health checks of all members, and the clients that follow from them. An application runs whenever its machine has power.

internal import Primitives
internal import Zone

final class ZoneChecks {
  enum Occupant {
    case server(ZoneServer)
    case stranger
  }

  private static let failuresForDown: Int = 3
  /// A member connects to its peers within this time after its return.
  private static let startTime: TimeSpan = .seconds(2)

  var occupants: [IPAddress: Occupant] = [:]
  /// These may have been lost with good reason.
  var mayBeLost: Set<Serial> = []
  /// The end of each member's last absence.
  var returns: [Int: Instant] = [:]
  private unowned let world: ZoneSimulation
  private var failures: [[Serial: Int]]

  init(_ world: ZoneSimulation) {
    self.world = world
    failures = world.members.map { _ in [:] }
  }

  func run() {
    for member in world.members where member.isAwake {
      for serial in member.desk.roster.silent {
        guard let record: ServerRecord = member.desk.register.records[serial] else { continue }
        check(record, at: member)
      }
    }
  }

  /// Two sides of a partition may have given an address to two names. Pools then take the later one.
  private func isInPool(_ record: ServerRecord, at member: ZoneMember) -> Bool {
    guard let address: IPAddress = record.address.value else { return false }
    guard case .server(let occupant) = occupants[address], occupant.serial != record.serial,
      let other: ServerRecord = member.desk.register.records[occupant.serial]
    else { return true }
    return other.address.value != address
  }

  private func check(_ record: ServerRecord, at member: ZoneMember) {
    let occupant: Occupant? = record.address.value.flatMap { occupants[$0] }
    var passes: Bool = occupant != nil && !world.network.farMembers.contains(member.index)
    if case .server(let server) = occupant, !server.hasPower { passes = false }
    let count: Int = passes ? 0 : failures[member.index][record.serial, default: 0] + 1
    failures[member.index][record.serial] = count
    let health: ServerLife.Health =
      !isInPool(record, at: member)
      ? .unused : passes ? .passing(at: world.now) : count >= Self.failuresForDown ? .failing : .unknown
    if world.fault != .trustsAddresses { member.observe(record.serial, health) }
    let isLost: Bool = member.desk.roster[record.serial]?.isLost == true
    let back: Instant = returns[member.index] ?? member.punctualSince
    switch occupant {
    case .stranger where passes && world.now >= back + Self.startTime:
      world.require(
        isLost || member.desk.roster[record.serial]?.isLossDue == true,
        "STRANGER: \(member.name) sends clients to the address of \(record.name)")
    case .server(let server) where server.serial == record.serial && server.hasPower && isLost:
      world.require(
        mayBeLost.contains(server.serial) || world.now < back + ZoneSimulation.calm,
        "SERVING: \(member.name) takes the serving \(record.name) for lost")
    default: break
    }
  }
}

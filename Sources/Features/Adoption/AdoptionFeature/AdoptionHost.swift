// This machine's work in each phase of an adoption: keepalived, the addresses, the record on the disk.
// Each call looks first and does only the missing part, so it may be repeated at any point. It runs on a queue that may block.

internal import APIModel
internal import Control
internal import Kernel
internal import Primitives

struct AdoptionHost {
  /// A keepalived that takes longer to stop is killed; one that takes longer to appear has failed.
  private static let patience = TimeSpan.seconds(5)
  /// The elector prolongs an address well within this time.
  private static let addressLifetime = AddressMark.longestLifetime

  private let directory: String
  private(set) var record: AdoptionRecord
  private(set) var daemons: [KeepalivedProcess] = []
  private var bridge = AddressBridge()
  /// Processes whose launch is recorded and barred.
  private var noted: Set<Int32> = []
  private var stoppedAt: Instant?
  private var startedAt: Instant?
  private var failure: String?
  /// A unit that cannot be barred holds no run up, since the agent stops every keepalived that appears.
  private var barFault: String?

  init(_ record: AdoptionRecord, directory: String) {
    self.record = record
    self.directory = directory
  }

  mutating func write(_ change: (inout AdoptionRecord) -> Void) throws {
    var next = record
    change(&next)
    if next != record { try next.write(directory: directory) }
    record = next
  }

  /// Returns the unfinished work in words. `own` are the VIPs whose home is this node.
  mutating func work(own: [VIPConfiguration], of vips: [VIPConfiguration]) throws -> String? {
    daemons = try KeepalivedProcess.all()
    if record.order.phase.leadsToAfloat { (startedAt, failure) = (nil, nil) }
    switch record.order.phase {
    case .pinning, .fencing:
      try bridge.raise(own)
      return nil
    case .stoppingBackups:
      try bridge.raise(own)
      try bar()
      return own.isEmpty ? try stop() : nil
    case .stoppingHolders:
      if !daemons.isEmpty { try bridge.raise(own) }
      if let work = try stop() { return work }
      try settleAddresses(own: own, of: vips)
      try bridge.lower()
      return nil
    case .adopted, .returning:
      try bridge.lower()
      return try stop()
    case .startingHolders: return own.isEmpty ? nil : try giveBack(own, of: vips)
    case .startingBackups, .watching:
      try bridge.lower()
      if !daemons.isEmpty { failure = nil }
      guard !record.launches.isEmpty else { return nil }
      do { if let work = try start() { return work } } catch { failure = "\(error)" }
      try write { $0.launches = [] }
      return nil
    }
  }

  private mutating func bar() throws {
    for process in daemons.parents where !noted.contains(process.pid) && !process.isInContainer {
      let launch = try KeepalivedLaunch(of: process)
      // A stray daemon after the adoption is no part of the setup to go back to, unless a unit would start it again.
      let counts = launch.unit != nil || record.order.phase == .stoppingBackups || record.launches.isEmpty
      try write {
        if counts, !$0.launches.contains(where: launch.isSame) { $0.launches.append(launch) }
        $0.isBarred = false
      }
    }
    noted = Set(daemons.map(\.pid))
    guard !record.isBarred, barFault == nil else { return }
    for launch in record.launches {
      do { try launch.bar() } catch { barFault = "\(error) (disable keepalived by hand)" }
    }
    guard barFault == nil else { return }
    try write { $0.isBarred = true }
  }

  private mutating func stop() throws -> String? {
    try bar()
    guard !daemons.isEmpty else {
      stoppedAt = nil
      return nil
    }
    if let stoppedAt {
      if Clock.monotonic > stoppedAt + Self.patience { for process in daemons { process.kill() } }
    } else {
      stoppedAt = Clock.monotonic
      for process in daemons.parents { process.askToEnd() }
      for launch in record.launches { try launch.stop() }
    }
    return "keepalived is stopping"
  }

  private mutating func start() throws -> String? {
    if startedAt == nil {
      barFault = nil
      try write { $0.isBarred = false }
      for launch in record.launches { try launch.allow() }
      for launch in record.launches where launch.unit != nil || daemons.isEmpty { try launch.start() }
      startedAt = Clock.monotonic
    }
    let age = Clock.monotonic - (startedAt ?? Clock.monotonic)
    if daemons.isEmpty, age > Self.patience {
      throw AdoptionFault(
        description: "keepalived was started but is not running (check its log, and run `keepalived --config-test`)")
    }
    // A daemon with a bad file runs for a moment.
    return daemons.isEmpty || age < .seconds(1) ? "keepalived is starting" : nil
  }

  private mutating func giveBack(_ own: [VIPConfiguration], of vips: [VIPConfiguration]) throws -> String? {
    let held = try Self.foreignAddresses(of: vips)
    let missing = own.filter { held[$0.name] == nil }
    if !missing.isEmpty {
      try bridge.raise(own)
      try bridge.announce(missing)
    }
    if let work = try start() { return work }
    if let vip = missing.first {
      return "keepalived has not taken VIP \(vip.name) (check keepalived's log, "
        + "or retry the undo with --to NODE to choose another node)"
    }
    if let other = held.keys.sorted().first(where: { name in !own.contains { $0.name == name } }) {
      return "keepalived has taken VIP \(other) here too, although another node should get it "
        + "(retry the undo with --to NODE to return all VIPs to one node)"
    }
    try bridge.lower()
    return nil
  }

  /// keepalived may leave an address behind, or take the elector's along, where prefix or interface differ from the file's.
  private func settleAddresses(own: [VIPConfiguration], of vips: [VIPConfiguration]) throws {
    let netlink = try NetlinkConnection()
    let links = try netlink.links()
    let wanted = own.flatMap { vip in
      links.filter { $0.name == vip.interface }.flatMap { link in
        vip.addresses.map { InterfaceAddress(interface: link.index, prefix: $0, isOurs: true) }
      }
    }
    func has(_ list: [InterfaceAddress], _ one: InterfaceAddress) -> Bool {
      list.contains { $0.interface == one.interface && $0.prefix == one.prefix }
    }
    let all = Set(vips.flatMap(\.addresses).map(\.address))
    let present = try netlink.addresses().filter {
      $0.interface != AddressBridge.loopback && all.contains($0.prefix.address)
    }
    for address in present where !has(wanted, address) { try netlink.remove(address) }
    for address in wanted where !has(present, address) {
      let label: String? = own.lazy.compactMap { $0.label(of: address.prefix.address) }.first
      try netlink.add(address, lifetime: Self.addressLifetime, label: label)
    }
  }

  /// By VIP.
  private static func foreignAddresses(of vips: [VIPConfiguration]) throws -> [String: InterfaceAddress] {
    let foreign = try NetlinkConnection().addresses().filter { !$0.isOurs && $0.interface != AddressBridge.loopback }
    return vips.reduce(into: [:]) { found, vip in
      found[vip.name] = foreign.first { one in vip.addresses.contains { $0.address == one.prefix.address } }
    }
  }

  func report(on vips: [VIPConfiguration]) throws -> AdoptionReport {
    var report = AdoptionReport(order: record.order)
    report.keepalivedRuns = !daemons.isEmpty
    report.canStartKeepalived = !record.launches.isEmpty
    report.failure = failure ?? barFault
    let held = try Self.foreignAddresses(of: vips)
    if report.keepalivedRuns || record.order.phase == .watching { report.foreignVIPs = Set(held.keys) }
    guard record.order.phase == .watching else { return report }
    let addresses = Set(vips.flatMap(\.addresses).map(\.address))
    let routes: [VIPRoute] = vips.flatMap(\.routes)
    for process in daemons.parents {
      report.losses += KeepalivedDuties.losses(in: process.configuration, besides: addresses, routes: routes)
      if process.isInContainer {
        report.losses.append(
          "keepalived runs in a container, so --undo will not be able to start it again (before adopting, "
            + "turn off the container's automatic restart)")
      }
    }
    if daemons.isEmpty, let name = held.keys.min() {
      report.losses.append(
        "the node has VIP \(name), but no keepalived process was found (find the program that added the address)")
    }
    let links = try NetlinkConnection().links()
    for vip in vips {
      // The interfaces of use_vmac have VRRP's hardware addresses.
      guard let link = links.first(where: { $0.index == held[vip.name]?.interface }), link.name != vip.interface,
        link.hardwareAddress >> 16 != 0x5e00
      else { continue }
      report.losses.append(
        "keepalived has VIP \(vip.name) on \(link.name), but Afloat's configuration says \(vip.interface) "
          + "(correct the VIP's `interface` setting)"
      )
    }
    return report
  }
}

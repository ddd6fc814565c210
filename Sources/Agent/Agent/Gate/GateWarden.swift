// The agent's part in the kernel gate: loads it, says which addresses and ports it guards, attaches it to the VIPs' interfaces,
// `lo` and further interfaces, and checks that it stays there. Interfaces come and go, and other programs clear what they find.
// A thread of its own sees to that, because every check takes the kernel's rtnl lock.

package import Control
internal import Gate
package import Kernel
internal import Primitives
internal import Synchronization

package final class GateWarden: Sendable {
  /// How often it looks without news, and how often at the most with them.
  static let interval = TimeSpan.seconds(2)
  static let shortestInterval = TimeSpan.milliseconds(50)

  private struct State: ~Copyable {
    /// Nil where eBPF cannot be had.
    var gate: KernelGate?
    var parts = GuardedParts()
    var ports = GuardedPorts()
    var steering = SteeringPrograms()
    var further = FurtherInterfaces()
    /// Of VIPs by name, of services by `slotName`.
    var slots: [String: Int] = [:]
    /// The slots that the elector goes by; nil before there is one. What it does not know of it would never open, so that is
    /// not guarded.
    var known: [String: Int]?
    var guarded: [IPAddress: Int] = [:]
    var exempt: Set<String> = []
    /// The interfaces that need the whole gate, and those of them that it fences.
    var attachments: [String: GateAttachment] = [:]
    var attached: Set<String> = []
    /// Only with a BGP VIP or one that standbys have, whose packets and ARP requests may arrive on any of these interfaces.
    var uplinks: Set<String> = []
    /// Nil until the first poll of the BGP daemon.
    var routing: (uplinks: Set<String>, sources: Set<IPAddress>)?
    /// Why it cannot be had at all, or not for these VIPs.
    var fault: String?
    /// Why not on an interface.
    var faults: [String: String] = [:]
    /// Why the interfaces could not be looked at.
    var blindness: String?
    var translations = StaleTranslations()
    var ended = false

    var warnings: [String] {
      let all = fault.map { [$0] } ?? (blindness.map { [$0] } ?? []) + faults.sorted { $0.key < $1.key }.map(\.value)
      let ofServices = parts.services.isEmpty ? nil : gate == nil ? fault : ports.fault
      let ofProbes = parts.hasProbes ? ports.fault.map { ["\($0), so a hung holder's probe port stays open"] } : nil
      return (parts.vips.isEmpty && !parts.services.isEmpty ? [] : all).map {
        "\($0), so the kernel gate does not fence the VIPs: if this node hangs, it keeps their addresses until they expire"
      }
        + (ofServices.map { ["\($0), so this node cannot lead services: the kernel gate cannot fence their ports"] }
          ?? ofProbes ?? [])
    }

    /// A killed agent's gate must stay on the routed uplinks, which are not known yet. Only a voter polls its daemon.
    var awaitsRouting: Bool { routing == nil && parts.isVoter && parts.vips.contains { $0.announcement == .bgp } }

    /// Whether the link needs the gate for further interfaces, unless it has the whole gate.
    func isFurther(_ link: NetworkLink) -> Bool { parts.needsFurtherInterfaces && further.includes(link) }

    mutating func forget(_ interface: String) {
      attached.remove(interface)
      (attachments[interface], faults[interface]) = (nil, nil)
    }

    /// The VIPs and services that can be guarded, since the gate is where their packets pass; with the slots.
    var offered: [String: Int] {
      guard gate != nil else { return [:] }
      let services = parts.services.filter(ports.guards).map(\.slotName)
      let hasAddresses = fault == nil && attached.contains("lo")
      let guardsUplinks = uplinks.isSubset(of: attached)
      let bare = parts.vips.filter {
        !hasAddresses || !attached.contains($0.interface)
          || ($0.announcement, $0.servers) == (.bgp, .leaseHolder) && !guardsUplinks
      }
      let names = Set(services + parts.vips.map(\.name)).subtracting(bare.map(\.name))
      return slots.filter { names.contains($0.key) }
    }
  }
  /// Held while the rtnl lock is waited for; only the gate's own thread and those that may wait take it.
  private let state: Mutex<State>
  /// What the others may ask at any time.
  private let shown = Mutex(Shown())

  private struct Shown: Equatable {
    var view = GateView()
    var slots: [String: Int]?
  }
  private let parts = Mutex(GuardedParts())
  private struct Mail {
    var settlesOn: GuardedParts?
    var known: [String: Int]?
  }
  private let mail = Mutex(Mail())
  private let reportedSources = Mutex(Set<IPAddress>())
  let primaries: Mutex<PrimaryMarks> = Mutex(PrimaryMarks())
  private let heldElsewhere = Mutex(Set<String>())
  /// Nil where eBPF cannot be had.
  package let deadlines: GateDeadlines?
  private let wakeUp: WakeUp

  /// Loads the gate, everything shut. Never fails: without eBPF it says why, and there is no gate.
  package init() throws(SystemError) {
    wakeUp = try WakeUp()
    var state = State()
    var deadlines: GateDeadlines?
    do {
      let gate = try KernelGate()
      deadlines = try GateDeadlines(mapping: try gate.deadlines())
      state.gate = consume gate
    } catch {
      state.gate = nil
      state.fault = "\(error)"
    }
    let warnings = state.warnings
    self.deadlines = deadlines
    self.state = Mutex(state)
    shown.withLock { $0.view.warnings = warnings }
  }

  // MARK: What is guarded

  /// Gives these VIPs and services slots, besides those that have one until `settle`, and attaches the gate where they are. What
  /// stays keeps its slot; what is new is shut. Ports are guarded at once, addresses as soon as the elector knows the slots. May
  /// block for the kernel's rtnl lock.
  package func guardVIPs(of configuration: ElectorConfiguration) {
    state.withLock { state in
      // What an earlier reload still had to settle is among these.
      mail.withLock { $0.settlesOn = nil }
      change(to: GuardedParts(configuration).and(state.parts), &state)
      _ = look(&state)
    }
    wakeUp.signal()
  }

  /// These VIPs keep their slots, but their addresses are not guarded. The elector opens a slot all the same, so an exemption
  /// begins and ends without a gap. May block.
  func exempt(_ vips: Set<String>) {
    state.withLock { state in
      guard exchange(&state.exempt, with: vips) != vips, state.gate != nil else { return }
      guardAddresses(&state)
    }
  }

  /// See `ChildControls.setRouting`.
  func setRouting(uplinks: Set<String>, tunnelSources: Set<IPAddress>) {
    state.withLock { state in
      guard !state.ended, state.routing.map({ $0 == (uplinks, tunnelSources) }) != true else { return }
      if exchange(&state.routing, with: (uplinks, tunnelSources)) == nil, state.gate != nil { sweep(&state) }
      _ = look(&state)
      wakeUp.signal()
    }
  }

  /// Does not block.
  func acceptTunnel(from sources: Set<IPAddress>) {
    reportedSources.withLock { $0 = sources }
    wakeUp.signal()
  }

  /// Other nodes hold these VIPs. Does not block.
  func note(heldElsewhere vips: Set<String>) {
    if heldElsewhere.withLock({ exchange(&$0, with: vips) }) != vips { wakeUp.signal() }
  }

  /// This configuration is in force, or stays so after a reload that was refused: what it does not have is guarded no more.
  /// Does not block; the gate's thread sees to it.
  package func settle(on configuration: ElectorConfiguration) {
    mail.withLock { $0.settlesOn = GuardedParts(configuration) }
    wakeUp.signal()
  }

  /// The elector goes by these slots, or starts with them. Does not block.
  package func electorKnows(_ slots: [String: Int]) {
    mail.withLock { $0.known = slots }
    // At once, unless somebody waits for the rtnl lock.
    _ = state.withLockIfAvailable { readMail(&$0, settles: false) }
    wakeUp.signal()
  }

  private func readMail(_ state: inout State, settles: Bool) {
    let (known, parts) = mail.withLock { mail in (mail.known.take(), settles ? mail.settlesOn.take() : nil) }
    guard state.gate != nil, !state.ended else { return }
    if let known { state.known = known }
    if let parts { change(to: parts, &state) }
    if known != nil { guardAddresses(&state) }
  }

  private func change(to parts: GuardedParts, _ state: inout State) {
    state.parts = parts
    self.parts.withLock { $0 = parts }
    guard state.gate != nil else { return show(state, fenced: []) }
    assignSlots(parts.slotNames, &state)
    markQuorums(state)
    primaries.withLock { [slots = state.slots] in $0.assign(slots, to: parts.services, in: deadlines) }
    state.fault = nil
    if let gate = state.gate.take() {
      state.ports.change(to: parts, state.slots, gate)
      state.gate = consume gate
    }
    sweep(&state)
    // Before there is an elector everything is guarded first: what an earlier one left must not answer for a moment.
    guardAddresses(&state, unattachedToo: state.known == nil)
  }

  private func assignSlots(_ names: [String], _ state: inout State) {
    for (name, slot) in state.slots where !names.contains(name) {
      deadlines?.shut(slot)
      state.slots[name] = nil
    }
    var used = Set(state.slots.values)
    for name in names where state.slots[name] == nil {
      // More VIPs than slots are refused by the elector long before. With services as well the last ones have none.
      guard let free = (0..<GateDeadlines.slotCount).first(where: { !used.contains($0) }) else { break }
      deadlines?.shut(free)
      deadlines?.stopServing(free)
      deadlines?.endConnections(free)
      deadlines?.setAddressesAbsent(false, free)
      state.slots[name] = free
      used.insert(free)
    }
  }

  private func markQuorums(_ state: borrowing State) {
    for (name, slot) in state.slots { deadlines?.setQuorum(state.parts.hasQuorum(name), slot) }
    // Until the first elector says which addresses are absent, a restart would cut this host's guests off from the holder.
    guard state.known == nil, let present = try? NetlinkConnection().addresses() else { return }
    let own = Set(present.map(\.prefix.address))
    for vip in state.parts.vips {
      guard let slot = state.slots[vip.name] else { continue }
      deadlines?.setAddressesAbsent(own.isDisjoint(with: vip.addresses.map(\.address)), slot)
    }
  }

  /// Has the kernel guard the addresses of the VIPs that are offered and known to the elector, and no others.
  private func guardAddresses(_ state: inout State, unattachedToo: Bool = false) {
    let offered = (unattachedToo ? state.slots : state.offered).filter { [exempt = state.exempt] in
      !exempt.contains($0.key)
    }
    let fenced = state.known.map { known in offered.filter { known[$0.key] == $0.value } } ?? offered
    var wanted: [IPAddress: Int] = [:]
    for vip in state.parts.vips {
      // One unguarded uplink must not open the others.
      // A standby must not respond to ARP between getting an address and confirming its slot.
      let early =
        (vip.announcement, vip.servers) == (.bgp, .leaseHolder) ? state.slots : vip.servers.areSteered ? offered : [:]
      guard let slot = fenced[vip.name] ?? early[vip.name] else { continue }
      for prefix in vip.addresses { wanted[prefix.address] = slot }
    }
    do throws(GateFault) {
      for (address, slot) in wanted where state.guarded[address] != slot {
        try state.gate?.guardAddress(address, by: slot)
        state.guarded[address] = slot
      }
      for address in state.guarded.keys where wanted[address] == nil {
        try state.gate?.release(address)
        state.guarded[address] = nil
      }
    } catch {
      // Half a fence would keep VIPs dark that nobody opens: none, until other VIPs are to be guarded.
      state.fault = "\(error)"
      for address in state.guarded.keys where (try? state.gate?.release(address)) != nil {
        state.guarded[address] = nil
      }
    }
    show(state, fenced: Set(fenced.keys).subtracting(state.fault == nil ? [] : state.parts.vips.map(\.name)))
  }

  // MARK: Where it is attached

  /// Takes it off interfaces that this or an earlier agent guarded under another configuration.
  private func sweep(_ state: inout State) {
    if state.awaitsRouting { return }
    let links = (try? NetlinkConnection().links()) ?? []
    let wanted = Self.interfaces(state).union(state.parts.uplinks(among: links, routed: state.routing?.uplinks ?? []))
    for link in links where !wanted.contains(link.name) {
      // A further interface keeps its gate until that is replaced in one step.
      if !state.isFurther(link) { KernelGate.detach(from: link) }
      state.forget(link.name)
    }
  }

  private static func interfaces(_ state: borrowing State) -> Set<String> {
    Set(state.parts.vips.map(\.interface) + ["lo"])
  }

  /// Puts the gate first where it is not, and guards what can be. Returns messages about other programs' changes.
  private func look(_ state: inout State) -> [String] {
    guard let gate = state.gate.take() else { return [] }
    let sources = reportedSources.withLock { $0 }.union(state.routing?.sources ?? [])
    let isReplaced = state.parts.update(&state.steering, of: gate, sources: sources)
    state.gate = consume gate
    var news: [String] = []
    do {
      let links = try NetlinkConnection().links()
      state.blindness = nil
      let former = exchange(
        &state.uplinks, with: state.parts.uplinks(among: links, routed: state.routing?.uplinks ?? []))
      for name in former.subtracting(state.uplinks).subtracting(Self.interfaces(state)) {
        for link in links where link.name == name && !state.isFurther(link) { KernelGate.detach(from: link) }
        state.forget(name)
      }
      for name in Self.interfaces(state).union(state.uplinks) {
        guard let link = links.first(where: { $0.name == name }) else {
          state.forget(name)
          state.faults[name] = "there is no interface \(name)"
          continue
        }
        if let message = checkAttachment(on: link, &state), !isReplaced { news.append(message) }
      }
      news += pollFurtherInterfaces(among: links, &state)
    } catch { state.blindness = "\(error)" }
    let bare = Set(state.parts.vips.map(\.name)).subtracting(state.offered.keys)
    if let gate = state.gate.take() {
      // The elector opens only the slots that it is offered, so any other VIP's probe port must stay unguarded.
      if state.parts.hasProbes {
        state.ports.change(to: state.parts, state.slots.filter { !bare.contains($0.key) }, gate)
      }
      news += state.ports.look(gate)
      state.gate = consume gate
    }
    guardAddresses(&state)
    return news
  }

  private func checkAttachment(on link: NetworkLink, _ state: inout State) -> String? {
    guard let gate = state.gate.take() else { return nil }
    let name: String = link.name
    var news: String?
    do throws(GateFault) {
      news = try state.attachments[name, default: GateAttachment()].check(gate, .whole, on: link, now: Clock.monotonic)
      state.attached.insert(name)
      state.faults[name] = nil
    } catch {
      state.attached.remove(name)
      // A container's interface may vanish or be renamed during this check.
      let isGone = (try? NetlinkConnection().links())?.contains { $0.name == name } == false
      if isGone, state.uplinks.remove(name) != nil { state.forget(name) } else { state.faults[name] = "\(error)" }
    }
    state.gate = consume gate
    return news
  }

  private func pollFurtherInterfaces(among links: [NetworkLink], _ state: inout State) -> [String] {
    guard let gate = state.gate.take() else { return [] }
    let gated = Self.interfaces(state).union(state.uplinks)
    let ungated = links.filter { !gated.contains($0.name) }
    let wanted = ungated.filter {
      state.isFurther($0) && (!state.awaitsRouting || state.further.contains($0) || !KernelGate.isPresent(on: $0))
    }
    let news = state.further.poll(wanted: wanted, ungated: ungated, gate)
    state.gate = consume gate
    if state.further.hasBacklog { wakeUp.signal() }
    return news
  }

  /// Keeps it attached from now on, on a thread of its own. `news` is called there with what had happened to it and was mended,
  /// and `changed` with what `view` shows, at first and after each change of that or of `slots`.
  package func watch(
    news: @escaping @Sendable (String) -> Void, changed: @escaping @Sendable (GateView) -> Void
  ) throws {
    let first = shown.withLock { $0 }
    changed(first.view)
    guard deadlines != nil else { return }
    try Threads.start("gate") { [self] in
      do { try keepAttached(since: first, news: news, changed: changed) } catch {
        var view = shown.withLock { $0.view }
        view.warnings.append("the agent has stopped monitoring the kernel gate: \(error)")
        changed(view)
      }
    }
  }

  private func keepAttached(since first: Shown, news: (String) -> Void, changed: (GateView) -> Void) throws {
    let watcher = try NetlinkWatcher()
    let poller = try Poller(capacity: 4)
    try poller.add(watcher.rawDescriptor, .read, token: 0)
    try poller.add(wakeUp.descriptor.raw, .read, token: 1)
    var before = first
    while true {
      while watcher.next() != nil {}
      wakeUp.clear()
      let found: [String]? = state.withLock { state in
        if state.ended { return nil }
        readMail(&state, settles: true)
        let left: Set<String> = heldElsewhere.withLock { $0 }
        state.translations.poll(state.parts.quorumVIPs(slots: state.slots, left: left), deadlines)
        return look(&state)
      }
      guard let found else { return }
      for line in found { news(line) }
      let now = shown.withLock { $0 }
      if now != before { changed(now.view) }
      before = now
      Threads.sleep(Self.shortestInterval)
      _ = poller.wait(timeout: Self.interval)
    }
  }

  /// Takes it off every interface and port: the VIPs are gone, and whoever has their addresses next on this host is not our business.
  package func end(keepsPorts: Bool = false) {
    state.withLock { state in
      state.ended = true
      let all: Set<String> = Set(state.parts.slotNames)
      state.translations.poll(state.parts.quorumVIPs(slots: state.slots, left: all), deadlines)
      for link in (try? NetlinkConnection().links()) ?? []
      where state.attachments[link.name] != nil || state.further.contains(link) {
        KernelGate.detach(from: link)
      }
      state.attached = []
      SteeringPrograms.closeTunnel()
      if !keepsPorts { try? state.ports.detach() }
    }
    wakeUp.signal()
  }

  // MARK: What the others are told

  /// VIP → slot, of the VIPs that can be behind the gate, for the elector; nil without one. They are behind it once the elector
  /// knows: that is what `view` shows. Services are among them by `LeasedService.slotName`.
  package var slots: [String: Int]? { shown.withLock { $0.slots } }
  package var view: GateView { shown.withLock { $0.view } }

  func directMap(named name: String) -> FileDescriptor? {
    state.withLock { $0.gate?.directMap(named: name, of: $0.steering) }
  }

  func clients(of service: String) -> ServiceClients? {
    let fenced = shown.withLock { shown in shown.slots?.filter { shown.view.fenced.contains($0.key) } }
    return parts.withLock { $0 }.clients(of: service, slots: fenced ?? [:])
  }

  private func show(_ state: borrowing State, fenced: Set<String>) {
    var view = GateView(fenced: fenced, warnings: state.warnings, steeringProblem: state.steering.problem)
    view.unfencedInterfaces = state.further.problem ?? state.translations.problem
    let now = Shown(view: view, slots: state.gate == nil ? nil : state.offered)
    shown.withLock { $0 = now }
  }
}

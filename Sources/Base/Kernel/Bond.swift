// A bond loses all packets from the failure of its active port until its monitor notices that. The monitor's timing is in sysfs.

package import Primitives

package enum Bond {
  /// A bridge on a VLAN on a bond has three levels.
  private static let maximumDepth: Int = 4
  /// The monitor may run late, and the switches must learn the new port.
  private static let margin: TimeSpan = .milliseconds(100)
  private static let lowerPrefix: String = "lower_"

  /// The time for which a switch of ports can silence all of these interfaces. It is zero unless each lies on a monitored bond.
  package static func longestSilence(of interfaces: [String], in directory: String = "/sys/class/net") -> TimeSpan {
    interfaces.map { silence(at: "\(directory)/\($0)", depth: 1) }.min() ?? .zero
  }

  private static func silence(at path: String, depth: Int) -> TimeSpan {
    func setting(_ name: String) -> Int64? {
      (try? Files.read("\(path)/bonding/\(name)")).flatMap { Int64(String(decoding: $0.dropLast(), as: UTF8.self)) }
    }
    if let interval: Int64 = setting("miimon"), interval > 0 {
      return .milliseconds(interval + (setting("downdelay") ?? 0)) + margin
    }
    if let interval: Int64 = setting("arp_interval"), interval > 0 {
      return .milliseconds(interval * ((setting("arp_missed_max") ?? 2) + 2)) + margin
    }
    guard depth < maximumDepth, let names: [String] = try? Files.names(in: path) else { return .zero }
    return names.filter { $0.starts(with: lowerPrefix) }.map { silence(at: "\(path)/\($0)", depth: depth + 1) }.max()
      ?? .zero
  }
}

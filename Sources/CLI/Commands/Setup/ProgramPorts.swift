// Finds the ports at which the processes of a name or a systemd unit listen, by the inodes of their sockets.

internal import Control
internal import FoundationEssentials
internal import Kernel
internal import Primitives

enum ProgramPorts {
  /// Programs get such ports by chance, for their own queries.
  private static let firstEphemeralPort: UInt16 = 32_768

  static func find(processes: [String], units: [String]) -> Set<TransportPort> {
    guard !processes.isEmpty || !units.isEmpty else { return [] }
    let groups: Set<String> = Set(units + units.map { $0 + ".service" })
    let pids: [Int32] = ((try? Files.names(in: "/proc")) ?? []).compactMap { Int32($0) }.filter { pid in
      processes.contains { OtherProcess(pid: pid, name: $0) != nil }
        || text("/proc/\(pid)/cgroup").split { $0 == "/" || $0 == "\n" }.contains { groups.contains(String($0)) }
    }
    let files: Set<String> = Set(pids.flatMap(openFiles))
    var ports: Set<TransportPort> = []
    for isUDP in [false, true] {
      for socket in (try? ConnectionTable.sockets(isUDP: isUDP)) ?? []
      where files.contains("socket:[\(socket.inode)]") && socket.local.port < firstEphemeralPort {
        ports.insert(TransportPort(socket.local.port, isUDP: isUDP))
      }
    }
    return ports
  }

  private static func openFiles(of pid: Int32) -> [String] {
    ((try? Files.names(in: "/proc/\(pid)/fd")) ?? []).compactMap {
      try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/\(pid)/fd/\($0)")
    }
  }

  private static func text(_ path: String) -> String { String(decoding: (try? Files.read(path)) ?? [], as: UTF8.self) }
}

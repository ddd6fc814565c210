// The status compares address lists and password files with those in force. It asks often and a file may be long, so a file is
// parsed again only after it has changed.

internal import AgentKit
internal import Kernel
internal import Settings
internal import Synchronization

final class ParsedFiles<Value: Sendable>: Sendable {
  /// The kernel stamps files with a coarse clock, so a second change within this time may leave the stamp as it is.
  private static var settlingNanoseconds: UInt64 { 50_000_000 }

  private let parse: @Sendable (String, ReadFile) -> Value
  /// By path. It holds only the files of the last `use`.
  private let readings = Mutex<[String: (stamp: FileStamp, value: Value)]>([:])

  init(_ parse: @escaping @Sendable (String, ReadFile) -> Value) { self.parse = parse }

  /// `body` gets a function that returns the present value of a path.
  func use<Outcome>(_ body: ((String) -> Value) -> Outcome) -> Outcome {
    let known = readings.withLock { $0 }
    var current: [String: (stamp: FileStamp, value: Value)] = [:]
    defer { readings.withLock { [current] in $0 = current } }
    return body { path in
      let stamp: FileStamp? = try? FileStamp(path: path)
      if let reading = known[path], reading.stamp == stamp {
        current[path] = reading
        return reading.value
      }
      var isLasting: Bool =
        stamp.map { (Clock.unixNanoseconds &- $0.changedUnixNanoseconds).magnitude > Self.settlingNanoseconds } ?? false
      let value: Value = parse(path) { (path, limit) throws(FileFault) in
        do throws(FileFault) { return try ConfigurationFiles.read(path, limit) } catch {
          // A lack of descriptors or memory passes without a change of the file.
          isLasting = false
          throw error
        }
      }
      if let stamp, isLasting { current[path] = (stamp, value) }
      return value
    }
  }
}

// One file in the state directory: its coding, its size limit, atomic writes, and the policy for damage. Each store chooses its
// policy by the harm that a forgotten content would do.

internal import FoundationEssentials
package import Kernel

package struct StateFile<Value>: Sendable {
  package enum DamagePolicy: Sendable {
    /// `read` throws. The file may hold a promise or a secret, so a guess is unsafe.
    case refuse
    /// The file is renamed to `PATH.damaged`, and peers supply its content. `read` throws if the rename fails.
    /// `alsoIfUnreadable` does the same after an error of the system, which else is thrown.
    case setAside(alsoIfUnreadable: Bool)
    /// The content counts as missing, and the next write replaces it.
    case reset
  }

  package let path: String
  private let limit: Int
  private let policy: DamagePolicy
  private let decode: @Sendable ([UInt8]) throws -> Value
  private let encode: @Sendable (Value) throws -> [UInt8]

  package var asidePath: String { path + ".damaged" }

  package init(
    _ path: String, onDamage policy: DamagePolicy, limit: Int, decode: @escaping @Sendable ([UInt8]) throws -> Value,
    encode: @escaping @Sendable (Value) throws -> [UInt8]
  ) {
    self.path = path
    self.limit = limit
    self.policy = policy
    self.decode = decode
    self.encode = encode
  }

  /// The value is nil for a missing file, and for a damaged one that the policy does without.
  package func read() throws(StateFileError) -> (value: Value?, damage: StateFileError?) {
    var damage: StateFileError
    do { return (try Files.readIfThere(path, limit: limit).map(decode), nil) } catch {
      damage =
        error as? StateFileError
        ?? StateFileError((error as? SystemError).map { .unreadable($0) } ?? .damaged("\(error)"))
    }
    switch (policy, damage.cause) {
    case (.refuse, _), (.setAside(alsoIfUnreadable: false), .unreadable): throw damage
    case (.reset, _): break
    case (.setAside, _):
      do { try Files.rename(path, to: asidePath) } catch {
        damage.renameError = error
        throw damage
      }
    }
    return (nil, damage)
  }

  /// The file is on the disk on return, and only root can read it. After an error it has its former content.
  package func write(_ value: Value, makesDirectory: Bool = false) throws(SystemError) {
    guard let bytes = try? encode(value) else { preconditionFailure("state is made of plain values") }
    if makesDirectory, let slash = path.lastIndex(of: "/") {
      try Files.makeDirectories(String(path[..<slash]), mode: 0o700)
    }
    try Files.replace(path, with: bytes, mode: 0o600)
  }
}

extension StateFile where Value: Codable & SendableMetatype {
  /// A file of JSON. With `format`, a file whose field `format` has another number counts as damaged.
  package init(_ path: String, onDamage policy: DamagePolicy, limit: Int = 64 * 1024 * 1024, format: Int? = nil) {
    self.init(path, onDamage: policy, limit: limit) { bytes in
      if let format, let head = try? JSONDecoder().decode(FormatHead.self, from: Data(bytes)), head.format != format {
        throw StateFileError(.unknownFormat(head.format))
      }
      return try JSONDecoder().decode(Value.self, from: Data(bytes))
    } encode: { value in
      let encoder = JSONEncoder()
      encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
      return Array(try encoder.encode(value)) + [UInt8(ascii: "\n")]
    }
  }
}

private struct FormatHead: Decodable { var format: Int }

package struct StateFileError: Error, CustomStringConvertible {
  package enum Cause: Sendable {
    case unreadable(SystemError)
    /// With the decoder's own message.
    case damaged(String)
    case unknownFormat(Int)
  }

  package let cause: Cause
  /// The file could not be set aside either.
  package fileprivate(set) var renameError: SystemError?

  fileprivate init(_ cause: Cause) { self.cause = cause }

  package var systemError: SystemError? { if case .unreadable(let error) = cause { error } else { renameError } }

  package var description: String {
    switch cause {
    case .unreadable(let error): error.description
    case .damaged: "it is damaged"
    case .unknownFormat(let format): "this version of Afloat cannot read format \(format)"
    }
  }

  /// As `description`, with the decoder's message.
  package var detail: String { if case .damaged(let detail) = cause { detail } else { description } }
}

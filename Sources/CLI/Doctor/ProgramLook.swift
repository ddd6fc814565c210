// The programs that the configuration names: who can change them, and whether a hook ends its unit in time.

internal import Kernel
package import Settings

package enum ProgramLook {
  /// A correct configuration can have these too.
  package static func notes(for configuration: Configuration) -> [String] {
    configuration.exposedPrograms(ProgramOwnership.exposure).filter { $0.user != nil }.map(\.message)
      + configuration.unboundedStopWarnings { path in
        (try? Files.readWithMode(path, limit: 64 * 1024)).map { String(decoding: $0.bytes, as: UTF8.self) }
      }
  }

  static func findings(for configuration: Configuration) -> [Finding] {
    let refused: [ExposedProgram] = configuration.exposedPrograms(ProgramOwnership.exposure).filter { $0.user == nil }
    return refused.map { Finding(.configuration, .failure, $0.message) }
      + notes(for: configuration).map { Finding(.configuration, .note, $0) }
  }
}

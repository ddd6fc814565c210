// How the configuration and its keys are read.

internal import Kernel
package import Primitives
package import Settings

package enum ConfigurationFiles {
  /// Reads and validates the file and the keys that it names. `text` stands for what is in the file, and `others` for further files, by path.
  /// `node` returns this node's name, because a witness needs fewer files.
  package static func load(
    _ path: String, text: FileContents? = nil, others: [String: FileContents] = [:], mayLackPages: Bool = false,
    node: (Configuration) -> NodeName?
  ) throws(SettingsError)
    -> LoadedConfiguration
  {
    try LoadedConfiguration.load(
      path: path, mayLackPages: mayLackPages,
      read: { (other, limit) throws(FileFault) in
        if let text, other == path { return text }
        if let given = others[other] { return given }
        return try read(other, limit)
      },
      adapt: { $0.omitAbsentSecrets(ifWitness: node($0), file: path, isPresent: Files.hasContent) })
  }

  package static func read(_ path: String, _ limit: Int = Configuration.maximumByteCount) throws(FileFault)
    -> FileContents
  {
    do throws(SystemError) {
      let file = try Files.readWithMode(path, limit: limit)
      return FileContents(bytes: file.bytes, mode: file.mode)
    } catch {
      throw FileFault(cause: error.cause, isAbsent: error.isNoSuchFile)
    }
  }
}

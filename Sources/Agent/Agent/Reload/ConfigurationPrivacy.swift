// A configuration may hold secrets, such as a webhook's URL, so only its owner and its group may read it.

internal import AgentKit
internal import Kernel
internal import Settings

struct ConfigurationPrivacy {
  /// Afloat saves copies of the file under its name with these additions.
  private static let copyMarks: [String] = [".undone-", ".before-rollback-", ".removed-"]

  let file: String

  /// Takes all permissions from other users, also on Afloat's copies of the file. Returns a message for each change and each error.
  func enforce() -> [String] {
    let name = file.split(separator: "/").last ?? ""
    let copies = ((try? Files.names(in: LoadedConfiguration.resolve(".", besides: file))) ?? []).filter { entry in
      Self.copyMarks.contains { entry.hasPrefix(name + $0) }
    }
    return ([file] + copies.map { LoadedConfiguration.resolve($0, besides: file) }).compactMap { path in
      // Only a regular file can be read, so a link to a device changes nothing.
      guard let mode = try? ConfigurationFiles.read(path).mode, mode & 0o007 != 0 else { return nil }
      do { try Files.changeMode(path, to: mode & 0o770) } catch {
        return "all users can read \(path), which may hold secrets: \(error) (run chmod o= \(path))"
      }
      return "other users can no longer read \(path), because it may hold secrets"
    }
  }
}

// `systemctl is-active` calls a misspelt unit inactive, so its files tell the difference.

extension Files {
  private static let unitDirectories: [String] =
    ["/etc", "/run", "/usr/local/lib", "/usr/lib", "/lib"].map { "\($0)/systemd/system" }
    + ["transient", "generator", "generator.early", "generator.late"].map { "/run/systemd/\($0)" }

  /// False for the types of units that need no file. `name` has its suffix.
  package static func lacksUnit(_ name: String) -> Bool {
    guard let type: String = [".service", ".socket", ".target", ".timer", ".path"].first(where: name.hasSuffix) else {
      return false
    }
    let template: String? = name.firstIndex(of: "@").map { name[...$0] + type }
    return !unitDirectories.contains { directory in [name, template ?? name].contains { exists("\(directory)/\($0)") } }
  }
}

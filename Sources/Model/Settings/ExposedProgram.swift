// The programs of a configuration that a user other than root can change on this machine. Pools' scripts never run as root.

package import APIModel
internal import Alerts
internal import Control
package import Primitives

package struct ExposedProgram: Sendable {
  /// The path, and a requirement's arguments.
  package let command: [String]
  package let subject: Condition.Subject?
  /// Such as `the on_change hook of VIP web`.
  fileprivate let role: String
  fileprivate let cause: String
  /// Set for a requirement's script that runs as this user. Any other program is refused.
  package let user: String?

  package var message: String {
    "\(role) (\(command[0])) \(user.map { "runs as \($0), not as root" } ?? "is refused"), because \(cause)"
  }

  package var messageOfExemption: String {
    "\(role) (\(command[0])) still runs as root, as before the upgrade, although \(cause)"
  }
}

extension Configuration {
  package func exposedPrograms(_ exposure: ([String]) -> ProgramExposure?) -> [ExposedProgram] {
    var found: [ExposedProgram] = []
    func add(_ command: [String], _ role: String, _ subject: Condition.Subject? = nil, isRequirement: Bool = false) {
      guard !found.contains(where: { $0.command == command && $0.subject == subject && $0.user == nil }),
        let exposed: ProgramExposure = exposure(command)
      else { return }
      found.append(
        ExposedProgram(
          command: command, subject: subject, role: role, cause: exposed.cause,
          user: isRequirement ? exposed.owner : nil))
    }
    func add(_ requirements: [Requirement], of owner: String, _ subject: Condition.Subject?) {
      for case .script(let check) in requirements.map(\.kind) {
        add([check.path] + check.arguments, "a script that \(owner) requires", subject, isRequirement: true)
      }
    }
    for vip in vips {
      add(vip.requires, of: "VIP \(vip.name)", .vip(vip.name))
      if let path: String = vip.onChange { add([path], "the on_change hook of VIP \(vip.name)", .vip(vip.name)) }
      if case .program(let path)? = vip.reach { add([path], "the reach program of VIP \(vip.name)", .vip(vip.name)) }
    }
    for name in dns?.names ?? [] { add(name.requires, of: "DNS name \(name.name)", nil) }
    if let path: String = dns?.dynamic?.lookup { add([path], "dns.dynamic.lookup") }
    for service in services {
      for (hook, path) in service.programs?.all ?? [] {
        add([path], "the \(hook) hook of service \(service.name)", .service(service.name))
      }
    }
    for receiver in alerts {
      switch receiver.way {
      case .program(let path), .sendmail(_, let path): add([path], "an alert program")
      case .smtp, .webhook, .webhookFile: break
      }
    }
    for listener in listeners {
      if case .program(let path)? = listener.tls?.acme?.dns?.provider {
        add([path], "the ACME hook of listener \(listener.name)")
      }
    }
    return found
  }

  /// Like a void access rule, such a program does not stop the file from loading.
  package func refuseExposedPrograms(file: String, _ exposure: ([String]) -> ProgramExposure?) throws(SettingsError) {
    let problems: [Problem] = exposedPrograms(exposure).filter { $0.user == nil }.map {
      Problem(pathPositions[$0.command[0]] ?? Position(line: 1, column: 1), $0.message)
    }
    if !problems.isEmpty { throw SettingsError(file: file, problems: problems) }
  }

  /// The messages of the refused programs that `earlier` lacks. The others must not block unrelated changes.
  package func refusedPrograms(
    since earlier: Configuration, exempt: Set<[String]>, _ exposure: ([String]) -> ProgramExposure?
  ) -> [String] {
    let known: Set<[String]> = exempt.union(earlier.exposedPrograms(exposure).filter { $0.user == nil }.map(\.command))
    return exposedPrograms(exposure).filter { $0.user == nil && !known.contains($0.command) }.map(\.message)
  }

  /// The guide of release 0.3.0 had such a hook. `text` reads a file.
  package func unboundedStopWarnings(_ text: (String) -> String?) -> [String] {
    services.filter { !$0.hasCopies }.compactMap { service in
      guard let path: String = service.programs?.demote, let script: String = text(path), script.hasPrefix("#!"),
        script.contains("systemctl stop"), !script.contains("kill")
      else { return nil }
      return
        "the demote hook of service \(service.name) (\(path)) never kills its unit, so a slow unit can run beside the next "
        + "leader's (use `kind: unit`, or the hook of the guide for services)"
    }
  }
}

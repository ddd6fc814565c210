// RFC 2136 updates, as the agent sees them. The agent reads the key, and `UpdateProgram` talks to the server without powers.

package import Control
internal import Kernel
package import Primitives

package enum ZoneUpdate {
  /// The child ends by itself before this time, unless it hangs.
  private static let timeout = UpdateProgram.timeout + .milliseconds(700)
  /// Only the end of the child's output is kept.
  private static let keptOutputByteCount = 1_024

  /// Replaces the A, AAAA and CNAME sets of the full name `name` in one update. The call blocks for at most about 5 s.
  /// It returns nil, or a fault that holds no secret. Without `target` it only tries whether the key may change the name.
  package static func send(
    name: String, ttlSeconds: Int, target: DNSConfiguration.Target?, to update: DNSConfiguration.Update, user: String
  ) -> String? {
    do {
      let job = UpdateJob(
        name: DNSName.plain(name), ttlSeconds: ttlSeconds, target: target, server: update.server,
        zone: DNSName.plain(update.zone), key: try TSIGKey.read(update.keyFile), keyFile: update.keyFile)
      return try send(job, user: user)
    } catch { return "\(error)" }
  }

  /// Adds or removes the record of an ACME challenge, and otherwise works like `send(name:…)`.
  package static func send(_ record: ChallengeRecord, isAdded: Bool, to server: Endpoint, keyFile: String, user: String)
    -> String?
  {
    do {
      var job = UpdateJob(
        name: record.name, ttlSeconds: 0, target: nil, server: server, zone: record.zone,
        key: try TSIGKey.read(keyFile, setting: "acme.dns.key"), keyFile: keyFile)
      job.text = .init(value: record.value, isAdded: isAdded)
      return try send(job, user: user)
    } catch { return "\(error)" }
  }

  private static func send(_ job: UpdateJob, user: String) throws -> String? {
    if let fault = job.fault { return fault }
    // This path stays the agent's own version when a package upgrade replaces the file.
    let child = try Program(
      "/proc/self/exe", arguments: [UpdateProgram.command, user], environment: [],
      wholeInput: try MessageCoding.encode(job))
    return try fault(of: ChildRun(child))
  }

  /// Checks the key file and the library, without traffic.
  package static func faultOfKey(at path: String) -> String? { faultOfKey(at: path, setting: "dns.update.key") }

  package static func faultOfKey(at path: String, setting: String) -> String? {
    do throws(DNSFault) { _ = try library(for: try TSIGKey.read(path, setting: setting), at: path) } catch {
      return error.description
    }
    return nil
  }

  /// ldns 1.8.3 misspells hmac-sha384 and so lacks it. A trial tells, whatever the version is.
  static func library(for key: TSIGKey, at path: String) throws(DNSFault) -> DNSLibrary {
    let library = try DNSLibrary()
    guard library.canSign(with: key) else {
      throw DNSFault(
        "this libldns cannot sign with the \(key.algorithm) key in \(path) (make a key with hmac-sha256 or hmac-sha512)"
      )
    }
    return library
  }

  private static func fault(of child: ChildRun) throws(SystemError) -> String? {
    var output: [UInt8] = []
    let outcome = try child.wait(
      until: Clock.monotonic + timeout, output: { bytes, _ in output = (output + bytes).suffix(keptOutputByteCount) })
    if case .ended(let ending) = outcome {
      if ending == .exited(0) { return nil }
      let line = ending == .exited(1) ? output.split(separator: 10).last : nil
      return line.map { String(decoding: $0.filter { $0 >= 32 }, as: UTF8.self) }
        ?? "the DNS update process ended with \(ending.words)"
    }
    child.kill(within: .milliseconds(500))
    return "the DNS update process timed out after \(timeout.milliseconds / 1_000) s (is this machine overloaded?)"
  }
}

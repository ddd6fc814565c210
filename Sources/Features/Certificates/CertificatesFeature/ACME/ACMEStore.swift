// The folder `acme` of the state folder: certificates with their keys, the last attempts, and a lone balancer's account secret.

internal import ACME
internal import ACMEClient
internal import AgentKit
internal import Cryptography
internal import FoundationEssentials
internal import Kernel

struct ACMEStore: Sendable {
  private let folder: String

  init(stateDirectory: String) { folder = stateDirectory + "/acme" }

  var attempts: StateFile<[String: Attempt]> { StateFile(folder + "/attempts.json", onDamage: .reset) }

  var downgraded: StateFile<[String]> { StateFile(folder + "/downgraded.json", onDamage: .reset) }

  var challenges: StateFile<[ChallengePublisher.Entry]> { StateFile(folder + "/challenges.json", onDamage: .reset) }

  func path(of name: String) -> String { "\(folder)/certificates/\(name).pem" }

  func certificate(of name: String) throws -> IssuedFile? { try read(path(of: name), name: name) }

  /// The last certificate of an ACME directory that was configured earlier.
  func replaced(of name: String, directory: UInt64) throws -> IssuedFile? {
    try read(path(ofReplaced: name, directory: directory), name: name)
  }

  func write(replaced file: IssuedFile, of name: String) throws {
    try Files.makeDirectories("\(folder)/replaced/\(file.certificate.directory)", mode: 0o700)
    try write(Array(file.text.utf8), to: path(ofReplaced: name, directory: file.certificate.directory))
  }

  private func path(ofReplaced name: String, directory: UInt64) -> String {
    "\(folder)/replaced/\(directory)/\(name).pem"
  }

  private func read(_ path: String, name: String) throws -> IssuedFile? {
    try Files.readIfThere(path, limit: IssuedFile.maximumByteCount).map {
      try IssuedFile(name: name, text: String(decoding: $0, as: UTF8.self))
    }
  }

  func holds(_ file: IssuedFile, of name: String) -> Bool {
    (try? Files.read(path(of: name), limit: IssuedFile.maximumByteCount)) == Array(file.text.utf8)
  }

  func write(_ file: IssuedFile, of name: String) throws { try write(Array(file.text.utf8), to: path(of: name)) }

  /// A missing or truncated secret is made anew, which costs only a new account.
  func loneSecret() throws -> [UInt8] {
    let path = folder + "/account.secret"
    if let secret = try Files.readIfThere(path, limit: 4096), secret.count >= 32 { return secret }
    let secret = SecureRandom.bytes(32)
    try write(secret, to: path)
    return secret
  }

  private func write(_ bytes: [UInt8], to path: String) throws {
    try Files.makeDirectories(folder + "/certificates", mode: 0o700)
    try Files.replace(path, with: bytes, mode: 0o600)
  }
}

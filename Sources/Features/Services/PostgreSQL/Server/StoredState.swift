// Everything that the hooks remember about this node's database. It lies outside the data directory, which a rewind replaces.

internal import FoundationEssentials
internal import Kernel

/// Later releases add only optional properties, so that every earlier file opens.
package struct StoredState: Codable, Equatable {
  package enum Phase: String, Codable {
    case intact
    /// `pg_rewind` may have changed files. The data is a mix of two states, and only a full copy repairs it.
    case torn
    /// `pg_rewind` has finished, and the data needs WAL from the server process `rewoundFrom`.
    case replaying
  }

  package var format: Int = 1
  package var phase: Phase = .intact
  package var rewoundFrom: String?
  /// `pg_rewind` reads back to the last checkpoint before the fork, and a deposed leader's next checkpoint would remove that WAL.
  package var keepsWALForRewind: Bool = false
  /// The primary may have acknowledged writes without its replicas, and no other node is known to have caught up since.
  package var hadLoneCommits: Bool = false { didSet { loneCommitsEnd = nil } }
  /// A new term has covered the WAL from this position on.
  package var loneCommitsEnd: UInt64?
  /// Until then, a list of synchronous replicas in postgresql.auto.conf is the operator's.
  package var ownsSynchronousList: Bool = false
  /// This leader has lost writes of `aheadTerm` that the replica here has. The leader may soon remove the WAL that shows it.
  package var aheadOf: String?
  package var aheadTerm: String?
  /// Afloat's temporary lines in postgresql.auto.conf. A comment would not survive `ALTER SYSTEM`.
  package var temporarySettings: [String: String] = [:]
  /// The target of the link pg_wal, for the day when an operator empties the data directory.
  package var walDisk: String?
  /// See `AccessRules.knownAddresses`.
  package var knownAddresses: [String] = []
  /// The data has the password of this key and serial number, and no session is older. The key is empty for an unknown password.
  package var passwordKey: String?
  package var passwordSerial: UInt32?
  /// The addresses of all machines that have been members under the password that `holdersPassword` names.
  package var passwordHolders: [String]?
  package var holdersPassword: String?
  /// The logical slots from this node's time as the leader. A standby may have others of its own.
  package var leadersSlots: [String] = []
  /// The logical slots of the leader here, for the day when its data is restored.
  package var ownSlots: [String] = []
  /// The logical slots that this node's last promotion lost, and its Unix time.
  package var lostSlots: [String] = []
  package var lostAt: Int64 = 0
  /// The physical slots of other programs on the leader. A replica's other slots are its own.
  package var physicalSlots: [String] = []
  /// The slot from which a standby streamed before the first start.
  package var formerSlot: String?
  /// A replica's knowledge of its leader, since all nodes may lose power before the next promotion.
  package var expectedSlots: [String] = []
  package var unarchivedSegment: String?

  package init() {}

  /// The machines that are known to have had this password. Release 0.3.0 kept no such list, and replaced no password at a removal.
  package func holders(ofPassword name: String) -> [String] {
    guard let holdersPassword else { return knownAddresses }
    return holdersPassword == name ? passwordHolders ?? [] : []
  }
}

package final class StateFile {
  private struct Header: Decodable { var format: Int }

  /// The file is padded to a multiple of this size, so a full disk still has room to overwrite it.
  private static let blockSize: Int = 4_096
  private static let maximumSize: Int = 1 << 20

  package let directory: String
  package internal(set) var value: StoredState = StoredState()
  /// The reason why the file is unusable. It is then never overwritten.
  package private(set) var error: String?
  private var loaded: [UInt8]?
  var path: String { "\(directory)/state.json" }

  package init(in directory: String) { self.directory = directory }

  /// A hook that an operator runs by hand changes the file too.
  package func load() {
    do {
      let bytes: [UInt8]? = try Files.readIfThere(path, limit: Self.maximumSize)
      guard bytes != loaded || error != nil else { return }
      guard try bytes.map({ try JSONDecoder().decode(Header.self, from: Data($0)).format }) ?? 1 == 1 else {
        return error = "\(path) is from a newer release of Afloat: install that release"
      }
      value = try bytes.map { try JSONDecoder().decode(StoredState.self, from: Data($0)) } ?? StoredState()
      (loaded, error) = (bytes, nil)
    } catch {
      self.error = "\(path) is \(error is SystemError ? "unreadable" : "corrupt"): remove it"
    }
  }

  /// A change is on the disk on return.
  package func update(_ change: (inout StoredState) -> Void) throws(HookEnd) {
    var next: StoredState = value
    change(&next)
    if next != value { try save(next) }
  }

  func save(_ next: StoredState) throws(HookEnd) {
    if let error { throw .notHere(error) }
    let encoder: JSONEncoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    var bytes: [UInt8] = Array(try retriable { try encoder.encode(next) })
    bytes += repeatElement(UInt8(ascii: " "), count: Self.blockSize - 1 - bytes.count % Self.blockSize) + [10]
    try Files.makeOwnDirectory(directory)
    try Files.update(path, with: bytes, mode: 0o600)
    (value, loaded) = (next, bytes)
  }
}

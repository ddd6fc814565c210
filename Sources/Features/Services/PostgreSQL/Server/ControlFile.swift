// The head of global/pg_control, whose layout is the same in all supported versions.

internal import Kernel
internal import Primitives

struct ControlFile {
  /// The system identifier, with a sign as SQL shows it.
  let identity: String
  /// The server ran as a primary, and has written its shutdown checkpoint.
  let isShutDownPrimary: Bool
  /// The server runs as a primary, or did so when it ended.
  let isOfPrimary: Bool
  /// Seconds since 1970.
  let changedAt: Int64
  let checkpoint: UInt64

  init?(in data: String) {
    guard let bytes = try? Files.read("\(data)/global/pg_control"), bytes.count >= 40 else { return nil }
    identity = String(Int64(bitPattern: bytes.number(at: 0, count: 8)))
    isShutDownPrimary = bytes.number(at: 16, count: 4) == 1
    isOfPrimary = [1, 3, 6].contains(bytes.number(at: 16, count: 4))
    changedAt = Int64(clamping: bytes.number(at: 24, count: 8))
    checkpoint = bytes.number(at: 32, count: 8)
  }
}

extension [UInt8] {
  /// Little-endian, as on every processor that Afloat runs on.
  func number(at offset: Int, count: Int) -> UInt64 {
    self[offset..<(offset + count)].reversed().reduce(0) { $0 << 8 | UInt64($1) }
  }
}

extension UInt64 {
  /// From a WAL position as PostgreSQL prints it: `0/3000148`.
  init?(lsn text: some StringProtocol) {
    let halves = text.split(separator: "/").compactMap { UInt32($0, radix: 16) }
    guard halves.count == 2 else { return nil }
    self = UInt64(halves[0]) << 32 | UInt64(halves[1])
  }

  var lsn: String { "\((self >> 32).hexadecimal(digits: 1))/\((self & 0xffff_ffff).hexadecimal(digits: 1))" }

  func hexadecimal(digits: Int) -> String { Hexadecimal.text(self, digits: digits, uppercase: true) }
}

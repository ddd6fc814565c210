// The kernel's name for this start of the machine.

extension Host {
  /// Empty where there is none.
  package static var bootID: String {
    let bytes = (try? Files.readIfThere("/proc/sys/kernel/random/boot_id", limit: 64)) ?? nil
    return String(decoding: (bytes ?? []).prefix { $0 != UInt8(ascii: "\n") }, as: UTF8.self)
  }
}

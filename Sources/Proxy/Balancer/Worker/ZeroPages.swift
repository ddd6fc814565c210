// Zeroed memory from the kernel, whose pages cost nothing until they are written. calloc may clear used heap instead.

internal import Glibc

enum ZeroPages {
  /// Zero bytes must be a valid `Value`.
  static func allocate<Value: ~Copyable>(_ count: Int) -> UnsafeMutablePointer<Value> {
    let byteCount = max(1, count) * MemoryLayout<Value>.stride
    guard let pages = mmap(nil, byteCount, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0),
      pages != MAP_FAILED
    else { preconditionFailure("no memory for \(byteCount) bytes") }
    return pages.bindMemory(to: Value.self, capacity: count)
  }

  /// `RLIMIT_AS`, in bytes.
  static var addressLimit: Int {
    var limit: rlimit = rlimit()
    return getrlimit(__rlimit_resource_t(RLIMIT_AS.rawValue), &limit) == 0 ? Int(clamping: limit.rlim_cur) : .max
  }

  /// Addresses only, which count only against `addressLimit`. `commit` makes them usable, so an array can grow in place.
  static func reserve<Value>(_ count: Int) -> UnsafeMutablePointer<Value> {
    let byteCount = max(1, count) * MemoryLayout<Value>.stride
    guard let pages = mmap(nil, byteCount, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0), pages != MAP_FAILED else {
      preconditionFailure("no addresses for \(byteCount) bytes")
    }
    return pages.bindMemory(to: Value.self, capacity: count)
  }

  /// False if the kernel refuses the memory. Values that are usable already keep their content.
  static func commit<Value>(_ pages: UnsafeMutablePointer<Value>, _ range: Range<Int>) -> Bool {
    let (stride, pageByteCount) = (MemoryLayout<Value>.stride, Int(getpagesize()))
    let start = range.lowerBound * stride / pageByteCount * pageByteCount
    return mprotect(UnsafeMutableRawPointer(pages) + start, range.upperBound * stride - start, PROT_READ | PROT_WRITE)
      == 0
  }

  /// `count` is that of the allocation.
  static func free<Value: ~Copyable>(_ pages: UnsafeMutablePointer<Value>, count: Int) {
    munmap(pages, max(1, count) * MemoryLayout<Value>.stride)
  }
}

// The files that one worker has served in the last moments, kept open. Each request still asks the kernel where its path leads,
// so a swapped link and a changed file take effect at once. No content is kept.

internal import CLinux
internal import Glibc
internal import Primitives

/// A descriptor that `OpenFiles` has lent, until it goes to `OpenFiles.close`.
package struct OpenFile: Sendable {
  /// Negative: no file, or the error number of `ServedFile.open`.
  package fileprivate(set) var descriptor: Int32 = -1
  /// Its place in the table; -1 if it has none.
  fileprivate var place: Int32 = -1

  package init() {}
}

package struct OpenFiles: ~Copyable {
  private struct Entry {
    /// Of root and path. It is only a hint, since the state identifies the file.
    var hash: UInt64 = 0
    var descriptor: Int32 = -1
    var userCount: Int32 = 0
    var wasUsed = false
    /// The bytes before this offset have been found in memory since the last sweep.
    var residentEnd: Int64 = 0
    var state = afloat_file_state()
  }

  /// Each path has one place. A new file takes it over, unless a transfer still uses the old one.
  package static let capacity = 128
  /// Below more directories than these, opening a file is cheaper than checking its path.
  private static let largestDirectoryCount = 4

  private let entries: UnsafeMutableBufferPointer<Entry>

  package init() {
    entries = .allocate(capacity: Self.capacity)
    entries.initialize(repeating: Entry())
  }

  deinit {
    for entry in entries where entry.descriptor >= 0 { Glibc.close(entry.descriptor) }
    entries.deallocate()
  }

  /// As `ServedFile.open`. A zero stands behind both texts.
  package func open(_ root: UnsafeBufferPointer<UInt8>, _ path: UnsafeBufferPointer<UInt8>) -> (
    file: OpenFile, kind: ServedFile.Kind
  ) {
    let (rootStart, pathStart) = (root.baseAddress!, path.baseAddress!)
    let hash = StableHash.combine(StableHash.hash(rootStart, root.count), StableHash.hash(pathStart, path.count))
    let place = Int(hash % UInt64(Self.capacity))
    let entry = entries.baseAddress! + place
    var file = OpenFile()
    if entry.pointee.hash != hash || entry.pointee.descriptor < 0 || !isSame(rootStart, pathStart, entry) {
      file.descriptor = ServedFile.open(rootStart, pathStart)
      if StreamSocket.isOutOfDescriptors(file.descriptor) {
        closeUnused()
        file.descriptor = ServedFile.open(rootStart, pathStart)
      }
      if file.descriptor < 0 { return (file, .other) }
      var state = afloat_file_state()
      let kind = ServedFile.kind(file.descriptor, &state)
      guard case .file = kind, entry.pointee.userCount == 0,
        path.count(where: { $0 == UInt8(ascii: "/") }) <= Self.largestDirectoryCount
      else { return (file, kind) }
      if entry.pointee.descriptor >= 0 { Glibc.close(entry.pointee.descriptor) }
      entry.pointee = Entry(hash: hash, descriptor: file.descriptor, state: state)
    }
    entry.pointee.userCount += 1
    entry.pointee.wasUsed = true
    (file.descriptor, file.place) = (entry.pointee.descriptor, Int32(place))
    return (file, ServedFile.kind(of: entry.pointee.state))
  }

  private func isSame(_ root: UnsafePointer<UInt8>, _ path: UnsafePointer<UInt8>, _ entry: UnsafeMutablePointer<Entry>)
    -> Bool
  {
    root.withMemoryRebound(to: CChar.self, capacity: 1) { root in
      path.withMemoryRebound(to: CChar.self, capacity: 1) { afloat_is_same_file(root, $0, &entry.pointee.state) != 0 }
    }
  }

  package func close(_ file: OpenFile) {
    if file.place >= 0 {
      entries[Int(file.place)].userCount -= 1
    } else if file.descriptor >= 0 {
      Glibc.close(file.descriptor)
    }
  }

  /// The end of the bytes from the start of `part` on that can be read without waiting for the disk; nil if `part` is not among
  /// them. The kernel is asked for a part's first and last byte, and for each part of a kept file only once between two sweeps.
  package func residentEnd(of file: OpenFile, covering part: Range<Int64>) -> Int64? {
    let known: Int64 = file.place >= 0 ? entries[Int(file.place)].residentEnd : 0
    if part.upperBound <= known { return known }
    let continues = part.lowerBound <= known
    if !(continues && known > 0) && ServedFile.isOnDisk(file.descriptor, at: part.lowerBound) { return nil }
    if ServedFile.isOnDisk(file.descriptor, at: part.upperBound - 1) { return nil }
    if file.place >= 0 && continues { entries[Int(file.place)].residentEnd = part.upperBound }
    return part.upperBound
  }

  /// Closes the files that had no request since the last sweep, so that a deleted file frees its space and a mount can go.
  package func sweep() {
    for place in entries.indices where entries[place].descriptor >= 0 {
      if !entries[place].wasUsed { closeIfUnused(place) }
      (entries[place].wasUsed, entries[place].residentEnd) = (false, 0)
    }
  }

  /// For a shortage of descriptors.
  package func closeUnused() {
    for place in entries.indices where entries[place].descriptor >= 0 { closeIfUnused(place) }
  }

  private func closeIfUnused(_ place: Int) {
    if entries[place].userCount > 0 { return }
    Glibc.close(entries[place].descriptor)
    entries[place] = Entry()
  }
}

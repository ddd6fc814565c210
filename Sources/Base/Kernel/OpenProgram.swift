// A program that is started from a descriptor, so that a later change of its path does not reach it.

internal import Glibc

package final class OpenProgram: Sendable {
  /// The child gets the file here, above its other descriptors, and the kernel runs it from there.
  static let childDescriptor: Int32 = 9

  /// The path at which it was opened.
  package let path: String
  let file: FileDescriptor

  package init(_ path: String) throws(SystemError) {
    self.file = FileDescriptor(owning: try checkedCall("open \(path)") { open(path, O_RDONLY | O_CLOEXEC) })
    self.path = path
  }
}

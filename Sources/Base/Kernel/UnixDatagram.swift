// One datagram to a Unix socket that is named by a path (or by "@name" in the abstract name space), as systemd listens on.

internal import CLinux

package enum UnixDatagram {
  /// So many descriptors go with one datagram.
  package static let maximumDescriptors = Int(AFLOAT_MAXIMUM_DESCRIPTORS)

  /// Sends without waiting, with copies of the descriptors. False if nobody took it.
  @discardableResult
  package static func send(_ bytes: [UInt8], descriptors: [Int32] = [], toPath path: String) -> Bool {
    bytes.withUnsafeBytes {
      afloat_send_to_path(path, $0.baseAddress, $0.count, descriptors, Int32(descriptors.count))
    } >= 0
  }
}

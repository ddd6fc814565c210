// Tells of the end of a process that somebody else has started, at once.

internal import Dispatch
internal import Kernel

final class ProcessWatch {
  let process: Int32
  private let source: any DispatchSourceRead

  /// Nil if there is no such process, or no descriptor for it.
  init?(_ process: Int32, on queue: DispatchQueue, ended: @escaping () -> Void) {
    guard let descriptor = try? ProcessDescriptor.open(process) else { return nil }
    self.process = process
    let raw = descriptor.release()
    source = DispatchSource.makeReadSource(fileDescriptor: raw, queue: queue)
    source.setCancelHandler { _ = FileDescriptor(owning: raw) }
    source.setEventHandler(handler: ended)
    source.resume()
  }

  deinit { source.cancel() }
}

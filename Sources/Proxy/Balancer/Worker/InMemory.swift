// A field that makes the compiler pass a large noncopyable struct by its address.

internal import Synchronization

/// Without it, Swift 6.3 takes such a struct apart at every read in a non-mutating method, to check its ownership.
/// That took 35 s for one method of ten lines, and two thirds of this module's build. An atomic always lives at an address.
struct InMemory: ~Copyable {
  private let unused = Atomic<Bool>(false)
}

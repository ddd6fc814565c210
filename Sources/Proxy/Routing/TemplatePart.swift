// A template as the workers read it: plain parts that point into the configuration's memory.

internal import Primitives
package import Templates

package typealias TemplateParts = UnsafeBufferPointer<TemplatePart>

package struct TemplatePart {
  /// Nil: literal text.
  package let placeholder: Placeholder?
  /// The literal text, or the name of the header, parameter, cookie or group.
  package let text: Text
  package let encoding: ValueEncoding
  /// It finds the value among `SavedValues`, also after a reload.
  package let key: UInt32

  /// The log escapes its values itself, so its parts are `isRaw`. `keep` gives a text lasting memory.
  package init(_ part: Template.Part, isRaw: Bool = false, keep: (String) -> Text) {
    switch part {
    case .text(let literal): (placeholder, text, encoding, key) = (nil, keep(literal), .none, 0)
    case .value(let kind, let name, let own):
      (placeholder, text, encoding) = (kind, keep(name), isRaw ? .none : own)
      key = StableHash.fold(StableHash.hash("\(kind.rawValue)\(name) \(encoding)"))
    }
  }
}

/// Values of placeholders that are needed after their source is gone. Each entry is a `Header` and the value's bytes.
package struct SavedValues {
  package typealias Header = (key: UInt32, count: UInt32)

  private let entries: Text

  package init(_ entries: Text) { self.entries = entries }

  package subscript(part: TemplatePart) -> Text? {
    var offset = 0
    while offset < entries.count {
      let header = UnsafeRawBufferPointer(entries).loadUnaligned(fromByteOffset: offset, as: Header.self)
      let start = offset + MemoryLayout<Header>.size
      offset = start + Int(header.count)
      if header.key == part.key { return Text(rebasing: entries[start..<offset]) }
    }
    return nil
  }
}

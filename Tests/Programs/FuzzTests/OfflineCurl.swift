// Replaces libcurl for the target `providers`: each request gets the next response of the input, and the last one repeats.
// A response starts with `~` and its status. An empty line follows its headers. The linker's `--wrap` sends the calls here.

package import CCurl
internal import Glibc

/// The responses that are left. Only the target `providers` makes requests, and it runs one input at a time.
nonisolated(unsafe) var offlineResponses = UnsafeBufferPointer<UInt8>(start: nil, count: 0)[...]

@_cdecl("__wrap_afloat_curl_open") package func offlineOpen(_ error: UnsafeRawPointer?) -> UnsafeMutableRawPointer? {
  malloc(1)
}
@_cdecl("__wrap_afloat_curl_close") package func offlineClose(_ handle: UnsafeMutableRawPointer?) { free(handle) }
@_cdecl("__wrap_afloat_curl_reports_connection") package func offlineReports(_ handle: UnsafeRawPointer?) -> CInt { 1 }

/// Returns the two ends of the range of curl_getdate.
@_cdecl("__wrap_afloat_curl_date") package func offlineDate(_ text: UnsafePointer<CChar>) -> Int64 {
  strstr(text, "GMT") == nil ? -1 : .max
}

@_cdecl("__wrap_afloat_curl_perform")
package func offlinePerform(_ handle: UnsafeRawPointer?, _ call: afloat_curl_request) -> afloat_curl_answer {
  _ = call.connected(call.context, nil, nil, 0, 0)
  var answer = afloat_curl_answer()
  guard offlineResponses.count >= 4, let start = offlineResponses.base.baseAddress else {
    let text: StaticString = "empty reply"
    (answer.code, answer.error) = (52, UnsafeRawPointer(text.utf8Start).assumingMemoryBound(to: CChar.self))
    return answer
  }
  let (bytes, head) = (offlineResponses, offlineResponses.startIndex)
  let stop = bytes.dropFirst().firstIndex(of: UInt8(ascii: "~")) ?? bytes.endIndex
  if stop != bytes.endIndex { offlineResponses = bytes[stop...] }
  let body = (head..<stop - 1).first { bytes[$0] == 10 && bytes[$0 + 1] == 10 }.map { $0 + 2 } ?? stop
  let content = UnsafeMutableRawPointer(mutating: start + body).assumingMemoryBound(to: CChar.self)
  _ = call.receive(content, 1, stop - body, call.context)
  answer.status = Int(atoi(String(decoding: bytes[head + 1...head + 3], as: UTF8.self)))
  (answer.head, answer.head_count) = (start + head, body - head)
  return answer
}

// A search wraps these calls too, so the clients never pause, and any socket is a finding.
@_cdecl("__wrap_nanosleep") package func offlineSleep(_ span: UnsafeRawPointer?, _ rest: UnsafeRawPointer?) -> CInt {
  0
}
@_cdecl("__wrap_socket") package func offlineSocket(_ family: CInt, _ type: CInt, _ kind: CInt) -> CInt { abort() }

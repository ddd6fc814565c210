// The files of the folder Static, which the plugin EmbedStatic puts into the program: the dashboard and openapi.json.

internal import APIModel
internal import AgentKit
internal import NIOCore
internal import NIOHTTP1
internal import Primitives

struct StaticFile: Sendable {
  /// Every answer on the network has these. A page runs only its own scripts, talks only to its own node, and is never framed.
  static let protectingFields = [
    (
      "Content-Security-Policy",
      "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; "
        + "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"
    ),
    ("X-Content-Type-Options", "nosniff"), ("Referrer-Policy", "no-referrer"),
    ("Cross-Origin-Resource-Policy", "same-origin"),
  ]
  /// Files with other endings are not served.
  private static let types = [
    ".html": "text/html; charset=utf-8", ".css": "text/css; charset=utf-8", ".js": "text/javascript; charset=utf-8",
    ".svg": "image/svg+xml", ".json": "application/json",
  ]

  private let text: StaticString
  private let type: String

  /// Nil if there is no such file.
  static func route(_ path: String) -> Route? {
    let name = path == "/" ? "index.html" : String(path.dropFirst())
    guard let type = types.first(where: { name.hasSuffix($0.key) })?.value,
      let text = embeddedFiles.first(where: { $0.name == name })?.text
    else { return nil }
    return Route(method: .GET, path: path, access: .open) { request, _ in
      StaticFile(text: text, type: type).answer(request)
    }
  }

  private func answer(_ request: Request) -> Response {
    let tag = "\"\(APISources.hexadecimal(StableHash.hash(text.utf8Start, text.utf8CodeUnitCount)))\""
    let fields: HTTPHeaders = ["Content-Type": type, "ETag": tag, "Cache-Control": "no-cache"]
    if request.header("If-None-Match")?.contains(tag) == true { return Response(status: .notModified, headers: fields) }
    return Response(headers: fields, body: .bytes(ByteBuffer(staticString: text)))
  }
}

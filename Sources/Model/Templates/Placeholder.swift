// The one table of placeholders, for headers, redirects, rewrites and the access log.

package enum Placeholder: String, CaseIterable, Sendable {
  // Of the request's head.
  case scheme, host, authority, port, method, uri, path, query
  case header = "header."
  case parameter = "query."
  case cookie = "cookie."
  /// A group of the route's `path_regex`. Its name is the digit.
  case group = "1"
  // Of the client and its connection.
  case source, peer, version, user, node, listener, route
  case sourcePort = "source_port"
  case localAddress = "local_address"
  case localPort = "local_port"
  case clientSubject = "client_subject"
  case clientName = "client_name"
  case requestID = "request_id"
  case unixMilliseconds = "unix_ms"
  // Of the response.
  case pool, server, status
  case responseHeader = "response_header."
  // Of the finished request.
  case time, request, retries, end
  case localTime = "time_local"
  case duration = "duration_ms"
  case headTime = "head_ms"
  case queueTime = "queue_ms"
  case connectTime = "connect_ms"
  case firstByteTime = "first_byte_ms"
  case bytesIn = "bytes_in"
  case bytesOut = "bytes_out"
  case bodyBytes = "body_bytes"
  case endCode = "end_code"

  package enum Stage: Comparable, Sendable { case head, client, response, log }

  /// The first moment at which the value is known.
  package var stage: Stage {
    switch self {
    case .scheme, .host, .authority, .port, .method, .uri, .path, .query, .header, .parameter, .cookie, .group: .head
    case .source, .peer, .version, .user, .node, .listener, .route, .sourcePort, .localAddress, .localPort,
      .clientSubject, .clientName, .requestID, .unixMilliseconds:
      .client
    case .pool, .server, .status, .responseHeader: .response
    case .time, .request, .retries, .end, .localTime, .duration, .headTime, .queueTime, .connectTime, .firstByteTime,
      .bytesIn, .bytesOut, .bodyBytes, .endCode:
      .log
    }
  }

  var takesName: Bool { rawValue.last == "." }

  /// As the manual writes it: `header.NAME`.
  package var spelling: String { takesName ? rawValue + "NAME" : rawValue }

  /// A client cannot lead a URL to another site with this value, so it may stand before the path.
  var isOfOrigin: Bool { [.scheme, .host, .authority, .port, .localPort, .node].contains(self) }
}

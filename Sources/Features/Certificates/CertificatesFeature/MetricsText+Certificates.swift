// The metrics of certificates.

internal import APIModel
internal import AgentKit

extension MetricsText {
  mutating func certificates(_ rows: [APICertificate]) {
    if rows.isEmpty { return }
    let labels = { (row: APICertificate) in
      [
        row.pool.map { ("pool", $0) } ?? ("listener", row.listener ?? ""), ("use", row.use.rawValue),
        ("name", row.names.first ?? ""), ("file", row.file),
      ]
    }
    let inUse = rows.filter { $0.notAfter != nil && $0.state != .superseded }
    each(
      "certificate_expiry_timestamp_seconds", .gauge, "When a certificate or revocation list expires.", inUse, labels
    ) {
      ($0.notAfter?.unixNanoseconds ?? 0) / 1_000_000_000
    }
    each(
      "certificate_warning_timestamp_seconds", .gauge, "When the warning of that expiry begins.", inUse, labels
    ) {
      ($0.warnsFrom?.unixNanoseconds ?? 0) / 1_000_000_000
    }
    one(
      "certificate_files_refused", .gauge, "Certificate files whose current content was rejected.", [],
      "\(rows.count { $0.fault != nil })")
  }
}

// The statistics as CSV and as a page. A check's result can quote a server's response, so every value is escaped.

package enum StatisticsText {
  /// The page's headings, and their columns.
  private static let shown: KeyValuePairs<String, String> = [
    "Name": "svname", "Status": "status", "Address": "addr", "Weight": "weight", "Sessions": "scur", "Total": "stot",
    "Queued": "qcur", "Bytes in": "bin", "Bytes out": "bout", "5xx": "hrsp_5xx", "Last check": "last_chk",
  ]
  private static let style: String = """
    body{font:14px system-ui,sans-serif;margin:1.5em}table{border-collapse:collapse;width:100%}\
    th,td{border-bottom:1px solid #ccc;padding:.3em .7em;text-align:left}th[colspan]{background:#eee}\
    .down{background:#fdd}.resting{background:#ffd}
    """

  /// Without the last line's end. As in HAProxy, every line ends with a comma.
  package static func csv(_ rows: [StatisticsRow]) -> String {
    let lines: [[String]] = [StatisticsRow.columns] + rows.map { row in StatisticsRow.columns.map { quoted(row[$0]) } }
    return "# " + lines.map { $0.joined(separator: ",") + "," }.joined(separator: "\n")
  }

  package static func page(_ rows: [StatisticsRow], node: String, refreshes: Bool) -> String {
    var text: String = """
      <!DOCTYPE html>
      <html lang="en"><head><meta charset="utf-8">\(refreshes ? "<meta http-equiv=\"refresh\" content=\"10\">" : "")
      <title>Statistics of \(escaped(node))</title><style>\(style)</style></head>
      <body><h1>Statistics of \(escaped(node))</h1>
      <p>Afloat shows this node's traffic here. For CSV, add <code>;csv</code> to the address.</p>
      <table><tr>\(shown.map { "<th>\($0.key)</th>" }.joined())</tr>

      """
    var proxy: String?
    for row in rows {
      if proxy != row["pxname"] { text += "<tr><th colspan=\"\(shown.count)\">\(escaped(row["pxname"]))</th></tr>\n" }
      proxy = row["pxname"]
      let tone: String =
        row["status"].hasPrefix("DOWN") ? "down" : ["MAINT", "DRAIN"].contains(row["status"]) ? "resting" : ""
      text += "<tr class=\"\(tone)\">" + shown.map { "<td>\(escaped(row[$0.value]))</td>" }.joined() + "</tr>\n"
    }
    return text + "</table></body></html>\n"
  }

  /// Many readers split at line ends first, so a value never has one.
  private static func quoted(_ value: String) -> String {
    guard value.utf8.contains(where: { $0 < 32 || $0 == 34 || $0 == 44 || $0 > 126 }) else { return value }
    return "\""
      + value.unicodeScalars.map { $0 == "\"" ? "\"\"" : (32...126).contains($0.value) ? String($0) : " " }.joined()
      + "\""
  }

  private static func escaped(_ value: String) -> String {
    value.unicodeScalars.map { "<>&\"'".unicodeScalars.contains($0) ? "&#\($0.value);" : String($0) }.joined()
  }
}

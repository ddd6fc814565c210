// The access log. HAProxy has targets and a format for each frontend, and Afloat has one of each.

import Primitives

struct LogTranslator {
  private static let httpFormat =
    "%ci:%cp [%tr] %ft %b/%s %TR/%Tw/%Tc/%Tr/%Ta %ST %B %CC %CS %tsc %ac/%fc/%bc/%sc/%rc %sq/%bq %hr %hs %{+Q}r"
  private static let tcpFormat = "%ci:%cp [%t] %ft %b/%s %Tw/%Tc/%Tt %B %ts %ac/%fc/%bc/%sc/%rc %sq/%bq"
  private static let facilities: String =
    "kern user mail daemon auth syslog lpr news uucp cron auth2 ftp ntp audit alert cron2 "
    + "local0 local1 local2 local3 local4 local5 local6 local7"
  /// Afloat's limit, for all listeners together.
  private static let maximumCaptures: Int = 64
  private static let aliases = [
    "%t": "{time_local}", "%tr": "{time_local}", "%T": "{time_local}", "%Tl": "{time_local}", "%trg": "{time_local}",
    "%trl": "{time_local}", "%f": "{listener}", "%ft": "{listener}", "fe_name": "{listener}", "%TR": "{head_ms}",
    "%Tq": "{head_ms}", "%Tw": "{queue_ms}", "%Tc": "{connect_ms}", "%Tr": "{first_byte_ms}", "%Ta": "{duration_ms}",
    "%Tt": "{duration_ms}", "%B": "{bytes_out}", "%U": "{bytes_in}", "%ts": "{end_code}", "%tsc": "{end_code}--",
    "%rc": "{retries}", "%r": "{request}", "%ID": "{request_id}", "%CC": "-", "%CS": "-",
  ]

  let translator: HAProxyTranslator

  /// `log.access`, for the frontends that have listeners.
  func access(_ frontends: [Section]) -> YAML? {
    for section in translator.sections {
      _ = section.option(among: "httplog tcplog httpslog")
      for line in section.all("log", "global") { line.take() }
    }
    let logging = frontends.filter { !targets(of: $0).isEmpty }
    let (lines, captured): ([Directive], YAML?) = (logging.flatMap(targets), captures(logging))
    for captures in frontends.map(Captures.init) {
      for slot in captures.request + captures.response where slot.expression != nil && !slot.line.isTaken {
        slot.line.note(.changed, "Rules and log formats that read this capture get a placeholder, which ignores `len`.")
      }
    }
    for line in translator.sections.flatMap({ $0.all("log") }) where line[1] != "global" {
      line.note(
        .changed,
        "Messages about servers and processes now go to the agent's journal and `afloat events`, in other words.")
    }
    let chosen: Directive? = lines.first { Self.target($0[1]) != nil }
    for line in lines {
      if line.take().words == chosen?.words { continue }
      line.note(
        .incomplete,
        "This target gets no more requests: `log.access.to` is one file, syslog server or stdout. Let syslog forward them."
      )
    }
    guard let line: Directive = chosen, let target = Self.target(line[1]) else { return nil }
    var access: Mapping = Mapping([
      "to": .text(target), "format": captured == nil ? format(logging) ?? "hap" : "hap", "capture": captured,
      "only": filter(logging),
    ])
    if target != "stdout" { access.merge(header(line, logging)) }
    return access.value
  }

  private func header(_ line: Directive, _ frontends: [Section]) -> Mapping {
    if let format: String = line.words.value(after: "format"), !format.isOne(of: "local rfc3164") {
      line.note(
        .incomplete,
        "Lines now have the syslog header of RFC 3164, not \(format). Make sure that the receiver accepts it.")
    }
    let common: Directive? = translator.global.take("log-tag")
    let tags: [Directive?] = frontends.map { $0.take("log-tag") ?? common }
    let wish: String = tags[0]?[1] ?? "haproxy"
    let tag: String =
      wish.isMade(of: "._-") && wish.count <= 32 && wish.prefix(1).allSatisfy({ $0.isLetter || $0.isNumber })
      ? wish : "haproxy"
    for other in tags where other?[1] ?? "haproxy" != tag {
      (other ?? tags[0])?.note(
        .incomplete, "All listeners now log with the tag \(tag), from `log.access.tag`. Adapt your syslog rules.")
    }
    let facility: String? = line.words(from: 2).first { $0.isOne(of: Self.facilities) }
    return Mapping(["tag": .text(tag), "facility": facility == "local0" ? nil : facility.map(YAML.word)])
  }

  /// `log.access.capture`. Nil unless all frontends have HAProxy's own formats, and capture only headers.
  private func captures(_ frontends: [Section]) -> YAML? {
    var (all, lines): (Mapping, [Directive]) = (Mapping(), [])
    for frontend in frontends {
      let choice: Directive? = Self.formatLines(of: frontend).last
      if choice?[0] == "log-format" || choice?[2] == "clf" { return nil }
      guard frontend.isHTTP, choice != nil, choice?[1] != "tcplog" else { continue }
      let captures: Captures = Captures(frontend)
      guard let request: Mapping = Captures.lengths(captures.request),
        let response: Mapping = Captures.lengths(captures.response)
      else { return nil }
      for listener in translator.listeners[ObjectIdentifier(frontend.head)] ?? [] {
        all[listener] = .of(["request": request.value, "response": response.value])
        lines += (captures.request + captures.response).map(\.line)
      }
    }
    guard (1...Self.maximumCaptures).contains(lines.count) else { return nil }
    for line in lines + frontends.flatMap(Self.formatLines) { line.take() }
    return all.value
  }

  private static func formatLines(of frontend: Section) -> [Directive] {
    frontend.lines.filter { $0[0] == "log-format" || $0[0] == "option" && $0[1].isOne(of: "httplog tcplog httpslog") }
  }

  private func targets(of frontend: Section) -> [Directive] {
    frontend.logLines.flatMap { $0[1] == "global" ? translator.global.all("log") : [$0] }.filter(Self.takesRequests)
  }

  /// The word behind the facility is the most verbose level.
  private static func takesRequests(_ line: Directive) -> Bool {
    line.words(from: 2).drop { !$0.isOne(of: facilities) }.dropFirst().first?.isOne(
      of: "notice warning err crit alert emerg") != true
  }

  private static func target(_ text: String) -> String? {
    if text.isOne(of: "stdout stderr fd@1 fd@2") { return "stdout" }
    if text.hasPrefix("/") { return "syslog" }
    guard let address = SocketAddress(text.after("udp@") ?? text),
      IPAddress(address.host) != nil || HostName.isValid(address.host)
    else { return nil }
    return "syslog://" + address.host.withPort(address.port.port ?? 514)
  }

  private func filter(_ frontends: [Section]) -> YAML? {
    let lines = frontends.compactMap { $0.take("option", "dontlog-normal") }
    if lines.count == frontends.count { return "errors" }
    for line in lines {
      line.note(
        .incomplete,
        "Successful requests are now logged too, because `log.access.only: errors` would apply to all listeners.")
    }
    return nil
  }

  private func format(_ frontends: [Section]) -> YAML? {
    let formats = frontends.compactMap(customFormat)
    for (line, _) in formats
    where formats.count < frontends.count || formats.contains(where: { $0.template != formats[0].template }) {
      line.note(
        .incomplete,
        "The frontends have different log formats. All listeners now use the first custom one, in `log.access.format`.")
    }
    return .of(["template": formats.first.map { .text($0.template.text) }])
  }

  private func customFormat(of frontend: Section) -> (line: Directive, template: Template)? {
    let captures = Captures(frontend)
    guard let choice = Self.formatLines(of: frontend).map({ $0.take() }).last else { return nil }
    if choice.words == ["option", "httplog", "clf"], frontend.isHTTP {
      choice.note(
        .incomplete, "The log no longer has the CLF layout. `log.access.format: combined` starts with the same fields.")
    }
    let isCustom = choice[0] == "log-format"
    let capture = frontend.isHTTP && choice[1] != "tcplog" ? (captures.request + captures.response).first?.line : nil
    var text = (isCustom ? choice[1] : Self.httpFormat).replacing("HAPROXY_HTTP_LOG_FMT", with: Self.httpFormat)
      .replacing("HAPROXY_TCP_LOG_FMT", with: Self.tcpFormat)
    guard let line = [Self.httpFormat, Self.tcpFormat].contains(text) ? capture : choice else { return nil }
    // HAProxy writes no separator behind an absent list of captures.
    if captures.request.isEmpty { text = text.replacing("%hr ", with: "") }
    if captures.response.isEmpty { text = text.replacing("%hs ", with: "") }
    var lost: [String] = []
    let template = LogFormat(text)?.template { name in
      if let found = placeholder(name, captures, line) { return found }
      lost.append(name)
      return "-"
    }
    guard let template, !template.text.isEmpty, !text.contains("HAPROXY_") else {
      line.note(.incomplete, "This format cannot be imported. Write it as `log.access.format: {template: TEXT}`.")
      return nil
    }
    if !lost.isEmpty {
      line.note(
        .incomplete,
        "The log now has - in place of \(lost.distinct.joined(separator: " ")). "
          + "Adapt `log.access.format`, or the programs that read the log."
      )
    }
    line.note(
      template.text.contains("_ms}") || template.text.contains("{time_local}") ? .incomplete : .changed,
      "The log format becomes a template. Dates now have a time zone and no milliseconds, durations have decimals, "
        + "and missing values are -. Check the programs that read the log.")
    return (line, template)
  }

  private func placeholder(_ name: String, _ captures: Captures, _ line: Directive) -> String? {
    var reader = FormatReader(
      line: line, view: MessageView(isResponse: true), variables: captures.variables(MessageView()))
    for (index, slot) in captures.response.enumerated() {
      reader.variables["capture.res.hdr(\(index))"] = slot.expression.map { .sample($0, MessageView(isResponse: true)) }
    }
    guard name.isOne(of: "%hr %hs") else { return Self.aliases[name] ?? reader.placeholder(name) }
    let (side, count) = name == "%hr" ? ("req", captures.request.count) : ("res", captures.response.count)
    let values = (0..<count).compactMap { reader.placeholder("capture.\(side).hdr(\($0))") }
    return values.count < count ? nil : count == 0 ? "" : "{{" + values.joined(separator: "|") + "}}"
  }
}

extension Section {
  /// The `log` lines behind the last `no log`.
  var logLines: [Directive] { Array(lines.reversed().prefix { $0.words != ["no", "log"] }.reversed()).all("log") }
}

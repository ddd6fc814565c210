// The actions that have a log format. Its template depends on the bind and on the rules that ran before.

extension RouteCompiler {
  private func reader(_ rule: Rule, _ treatment: Treatment) -> FormatReader {
    FormatReader(line: rule.line, bind: bind, view: treatment.view, variables: treatment.variables)
  }

  func apply(_ edit: HeaderEdit, of rule: Rule, to treatment: inout Treatment) {
    let (line, name) = (rule.line, edit.name.lowercased())
    let isManaged = !edit.isOfResponse && HeaderEdit.isForwarded(name) && forwarding.isAfloats
    if isManaged || !edit.isOfResponse && name == "x-forwarded-for" && !forwarding.isByRoutes,
      Forwarding.isOwnValue(edit.format ?? "", of: name)
    {
      if !rule.condition.isEmpty {
        line.note(.changed, "The condition is ignored: Afloat adds this header value to every request.")
      }
      // The listener adds the value behind the routes' edits.
      if edit.replaces, !isManaged { treatment.apply(edit.removal, value: nil) }
      treatment.view.altered.insert(.header(name))
      return
    }
    let reader = reader(rule, treatment)
    if isManaged { return Forwarding.noteUnwritten(edit, reader) }
    guard let format = edit.format else { return treatment.apply(edit, value: nil) }
    if let value = reader.template(format), value.isValue { return treatment.apply(edit, value: value) }
    line.note(
      .incomplete,
      "Afloat's placeholders cannot express this value, so "
        + (edit.isOfResponse
          ? "the rule is left out. Let the servers send this header."
          : "\(edit.name) is removed to prevent spoofing. docs/reference/routing.md lists the placeholders."))
    if !edit.isOfResponse { treatment.apply(edit.removal, value: nil) }
  }

  func redirect(to format: String, status: Int, cookie: String?, _ rule: Rule, _ treatment: Treatment) -> Rule.Action {
    guard let target = reader(rule, treatment).template(format), target.isURL else {
      return .close(
        "Matching requests are now refused instead of redirected. The target must be a path or a URL, "
          + "and can use only values of the original request that have a placeholder (docs/reference/routing.md).")
    }
    noteEncoding(target, rule)
    let headers = YAML.of(["response": .of(["add": .of(["Set-Cookie": cookie.map(YAML.text)])])])
    return .answer(
      Mapping(["redirect": .of(["to": .text(target.text), "status": .number(status)]), "headers": headers]))
  }

  /// False if no template gives this path.
  func setPath(_ format: String, pattern: String?, _ rule: Rule, _ treatment: inout Treatment) -> Bool {
    guard let plain = reader(rule, treatment).template(format) else { return false }
    let path =
      pattern == nil ? plain : Template(text: (1...9).reduce(plain.text) { $0.replacing("\\\($1)", with: "{\($1)}") })
    guard path.isPath else { return false }
    noteEncoding(path, rule)
    if path != plain {
      rule.line.note(.changed, "The groups now come from the normalised path, so %2F reaches the server as /.")
      treatment.groups = pattern
    }
    treatment.view.path = path
    return true
  }

  func rewriteLocation(from: String, to format: String, _ rule: Rule, _ treatment: inout Treatment) {
    // HAProxy applies each rule to the result of the one before, and Afloat applies only one.
    let isChained = treatment.locations.contains { earlier in
      let start = earlier.to.text.parts("{")[0]
      return start.hasPrefix(from) || from.hasPrefix(start)
    }
    let isEdited = treatment.locations.isEmpty && treatment.view.alteredInResponse.contains("location")
    guard !isChained, !isEdited, let to = reader(rule, treatment).template(format),
      [Template(text: from), to].allSatisfy({ $0.isURL || $0.text.isOne(of: "http:// https://") })
    else { return rule.line.note(.incomplete, ActionReader.headerRewriteAdvice) }
    treatment.locations.append((from, to))
    treatment.view.alteredInResponse.insert("location")
  }

  private func noteEncoding(_ url: Template, _ rule: Rule) {
    guard ["{header.", "{cookie.", "{query."].contains(where: { url.text.contains($0) }) else { return }
    rule.line.note(.changed, "Afloat percent-encodes the headers, cookies and parameters that it inserts into a URL.")
  }
}

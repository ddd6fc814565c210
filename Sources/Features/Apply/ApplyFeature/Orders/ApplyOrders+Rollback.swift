// `afloat config rollback --all`: earlier content becomes a new version, with today's members, keys and tokens.

internal import APIModel
internal import AgentKit
internal import Apply
internal import Primitives
internal import Settings

extension ApplyOrders {
  func rollBack(_ request: APIApplyRequest, _ agent: any RunningAgent) async throws -> APIApplyAnswer {
    if request.number == nil, let answer = try await abortTrial(request) { return answer }
    let record = await driver.node.record
    if record.isBehind, request.force != true { throw refusal(whileBehind: record) }
    let running = try await running(agent)
    let own = try place.directory.read(place.directory.mainName) ?? Bundle.File(running)
    let installed = place.store.installed
    // After a refused apply, the operator may mean that edit rather than the last good change.
    if request.number == nil, request.force != true, own.bytes != running.bytes, own.bytes != installed?.main.bytes {
      throw Refusal(
        .conflict, "\(place.directory.file) has an edit that was never applied, so nothing was rolled back",
        advice: "run `afloat config rollback` without --all to undo that edit; "
          + "repeat this command afterwards only to undo the last applied change too")
    }
    func draft(_ text: [UInt8], _ bundle: Bundle?, mayRestoreCertificates: Bool = true) throws -> Draft {
      var main = own
      main.bytes = try withPresentMembers(text, of: running.bytes)
      var draft = try Draft(main: main, path: "the earlier configuration", request)
      let secrets = Set(try place.parsed.namedFiles(main.bytes).secrets.compactMap(place.directory.name))
      let former = Set(try place.parsed.namedFiles(text).secrets.compactMap(place.directory.name))
      draft.files = (bundle?.files ?? [:]).filter { !secrets.contains($0.key) && !former.contains($0.key) }
      // These were added to a directory that the earlier version sent too.
      draft.removed = (installed?.files ?? [:]).keys.filter { bundle?.removes($0) == true && !secrets.contains($0) }
        .sorted()
      draft.isRollback = true
      draft.warnings = agent.configurations.warnings(ofRestoring: text)
      keepCertificates(in: &draft, running: running.bytes, installed: installed, always: !mayRestoreCertificates)
      return draft
    }
    let entries = place.store.entries.reversed()
    if let number = request.number {
      let text = try agent.configurations.acceptedFile(number: number).bytes
      let serial = place.store.versions(agent.configurations).last { $0.number == number }?.serial
      let fitting = entries.filter { $0.configuration == StableHash.hash(text) }
      let entry = fitting.first { $0.version.serial == serial } ?? fitting.first
      // After a rollback that has kept the certificates, only those differ. A repeated command must not take them back.
      let isPrevious = entry.map { $0.version.serial + 1 } == entries.first?.version.serial
      let bundle = entry.flatMap { place.store.bundle($0.version.content) }
      return try await submitRollback(
        try draft(text, bundle, mayRestoreCertificates: isPrevious || request.force == true), agent)
    }
    var bundles: [([UInt8], Bundle?)] = []
    // The newest version that this member lacks, or 0.
    var missed = entries.first?.version.serial ?? 0
    for entry in entries {
      guard entry.version.serial >= missed, let bundle = place.store.bundle(entry.version.content) else { break }
      bundles.append((bundle.main.bytes, bundle))
      missed = entry.version.serial - 1
    }
    // The files from before the first version are only in this member's own history.
    let texts = agent.configurations.acceptedNumbers().reversed().compactMap {
      try? agent.configurations.acceptedFile(number: $0)
    }
    // The cluster's version is the one to go back from, also if it waits for a restart or was rolled back on this member alone.
    let isAhead =
      driver.worker.restartReason != nil || installed?.replaces.contains(StableHash.hash(running.bytes)) == true
    let present = try parse(isAhead ? installed?.main.bytes ?? running.bytes : running.bytes)
    if missed == 0 { bundles += texts.map { ($0.bytes, nil) } }
    for (text, bundle) in bundles {
      let candidate = try draft(text, bundle)
      let hasOtherFiles =
        !candidate.removed.isEmpty || candidate.files.contains { installed?.files[$0.key] != $0.value }
      if try hasOtherFiles || !present.meansTheSame(as: try parse(candidate.main.bytes)) {
        return try await submitRollback(candidate, agent)
      }
      // Going further back would undo a change that the operator does not mean.
      if let bundle, let installed,
        try tokens(of: bundle) != tokens(of: installed) || place.secrets(in: bundle) != place.secrets(in: installed)
      {
        throw Refusal(
          .conflict,
          "the last change replaced only API tokens, passwords or other secrets, which a rollback never restores",
          advice: "edit them and run afloat apply, or choose a NUMBER from `afloat config list`")
      }
    }
    guard missed == 0 else {
      throw Refusal(
        .conflict, "\(plan.node) does not have version \(missed), so it does not know the previous configuration",
        advice: "run this on a member that has run that version, or choose a NUMBER from `afloat config list`")
    }
    throw Refusal(
      .conflict, "there is no earlier configuration to roll back to (changes to members and keys are never rolled back)"
    )
  }

  /// The files that a rollback removes may be the operator's only copies.
  private func submitRollback(_ draft: Draft, _ agent: any RunningAgent) async throws -> APIApplyAnswer {
    let files = (place.store.installed?.files ?? [:]).filter { draft.removed.contains($0.key) }
    guard !files.isEmpty, !draft.terms.isCheck else { return try await submit(draft, agent) }
    let kept = "rolled-back-\(place.store.entries.last?.version.serial ?? 0)"
    for (name, file) in files { try place.directory.write(file, to: "\(kept)/\(name)", directoryModes: [kept: 0o700]) }
    var answer = try await submit(draft, agent)
    answer.warnings.append(
      "the files that this rollback removes are saved in \(place.directory.root)/\(kept) on \(plan.node)")
    return answer
  }

  private func tokens(of bundle: Bundle) throws -> [[UInt8]] {
    let api = try parse(bundle.main.bytes).api
    return (api.token + api.readToken).map { token in
      let name = place.directory.name(of: LoadedConfiguration.resolve(token.path, besides: place.directory.file))
      return name.flatMap { bundle.files[$0]?.bytes } ?? Array(token.path.utf8)
    }
  }

  /// A renewal often rides along with another change, and the earlier certificate may have expired. So certificates go back only
  /// if nothing else does.
  private func keepCertificates(in draft: inout Draft, running: [UInt8], installed: Bundle?, always: Bool) {
    let differing = draft.files.filter { installed?.files[$0.key]?.bytes != $0.value.bytes }
    let replaced = differing.filter { $0.value.isPEM && installed?.files[$0.key] != nil }.keys
    let isSameText = (try? parse(running).meansTheSame(as: parse(draft.main.bytes))) == true
    let added = draft.removed.filter { installed?.files[$0]?.isPEM == true }
    guard !replaced.isEmpty || !added.isEmpty,
      always || !isSameText || !differing.values.allSatisfy(\.isPEM) || added != draft.removed
    else { return }
    draft.removed.removeAll(where: added.contains)
    for name in replaced { draft.files[name] = installed?.files[name] }
    draft.warnings.append("the rollback keeps the current certificates: \((replaced.sorted() + added).shortList)")
  }

  private func withPresentMembers(_ text: [UInt8], of running: [UInt8]) throws -> [UInt8] {
    var editor = ConfigurationEditor(text)
    let (present, wanted, old) = (
      ConfigurationEditor(running), try parse(running), try parse(text, shownAs: "the earlier configuration")
    )
    func isAlike(_ one: Configuration?) -> (members: Bool, keys: Bool) {
      (
        one?.cluster?.members == wanted.cluster?.members,
        one?.cluster?.keyFiles.map(\.path) == wanted.cluster?.keyFiles.map(\.path)
      )
    }
    for (key, isSame) in [("members", isAlike(old).members), ("key", isAlike(old).keys)] where !isSame {
      editor.replace(key, in: ["cluster"], by: present.value(of: key, in: ["cluster"]) ?? "")
    }
    // An earlier token may have been retired because it leaked.
    let tokens = [("token", \Configuration.API.token), ("read_token", \.readToken)].filter { _, files in
      !wanted.api.listen.isEmpty && !old.api[keyPath: files].isEmpty
    }
    func hasPresent(_ files: KeyPath<Configuration.API, [Configuration.KeyFile]>, _ one: Configuration?) -> Bool {
      one?.api[keyPath: files].map(\.path) == wanted.api[keyPath: files].map(\.path)
    }
    for (key, files) in tokens where !hasPresent(files, old) {
      editor.remove(key, from: ["api"])
      let items = wanted.api[keyPath: files].map { "\"file:\($0.path)\"" }
      if !items.isEmpty { editor.append(key, "[\(items.joined(separator: ", "))]", to: ["api"]) }
    }
    editor.dropPreferences(of: old, except: wanted.cluster?.members ?? [])
    if old.cluster?.apply != true {
      editor.remove("apply", from: ["cluster"])
      editor.append("apply", "yes", to: ["cluster"])
    }
    // The join of the third voter has added the database, which is no content to go back from.
    if !wanted.services.isEmpty { editor.activateWaitingLines() }
    let parsed = try? place.parsed.configuration(editor.bytes)
    guard isAlike(parsed) == (true, true), tokens.allSatisfy({ hasPresent($0.1, parsed) }) else {
      throw Refusal(
        .conflict, "the earlier configuration is incompatible with the current members, keys and tokens",
        advice: "save it to a file with `afloat config show`, edit that file, and run afloat apply FILE")
    }
    return editor.bytes
  }
}

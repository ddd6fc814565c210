// Programs that operators name, for checks and hooks: run in a process group of their own, so that what they start can be
// ended with them, and with what they print in a pipe.

internal import CLinux
internal import Glibc
package import Primitives

/// How a process ended.
package enum ProcessEnding: Equatable, Sendable {
  case exited(Int32)
  case signalled(Int32)

  /// From waitpid(2).
  init(status: Int32) {
    let signal = status & 0x7f
    self = signal == 0 ? .exited((status >> 8) & 0xff) : .signalled(signal)
  }

  /// `exit status 1`, `signal 9 (killed)`.
  package var words: String { plainWords + (Sandbox.hasEnded(self) ? " (\(Sandbox.remedy))" : "") }

  private var plainWords: String {
    switch self {
    case .exited(let status): "exit status \(status)"
    case .signalled(let signal): "signal \(signal) (\(String(cString: strsignal(signal)).lowercased()))"
    }
  }
}

/// The process group of a program, for who does not hold the program. Once the program has been reaped its number may be another's.
package struct ProcessGroup: Sendable {
  fileprivate let leader: Int32

  /// Ends all of it.
  package func kill() { _ = Glibc.kill(-leader, SIGKILL) }
}

package struct Program: ~Copyable, Sendable {
  private let process: ChildProcess
  private let output: FileDescriptor
  /// Nil: its standard error goes where its standard output goes.
  private let errors: FileDescriptor?
  /// Nil: its standard input is empty.
  private let input: FileDescriptor?

  /// Becomes readable when the program itself has ended; what it started may still run.
  package var processDescriptor: Int32 { process.pidfd.raw }
  /// Becomes readable when something was printed, on standard output or standard error.
  package var outputDescriptor: Int32 { output.raw }
  /// Where standard error is kept apart, that.
  package var errorDescriptor: Int32? {
    switch errors {
    case .some(let errors): errors.raw
    case nil: nil
    }
  }

  /// Starts `path`. Its standard input is empty, beyond standard output and error it has no other descriptor;
  /// `environment` is all that it gets, `NAME=VALUE` each. `descriptorLimit`: how many descriptors it, and what it starts, may
  /// have open from its first moments on; nil: as many as we. `errorsApart`: standard error has a pipe of its own.
  /// `takesInput`: its standard input is what `tell` writes. `wholeInput`: it is a memory file with these bytes.
  package init(
    _ path: String, arguments: [String] = [], environment: [String], descriptorLimit: UInt64? = nil,
    errorsApart: Bool = false, takesInput: Bool = false, wholeInput: [UInt8]? = nil
  ) throws(SystemError) {
    var ends: [Int32] = [-1, -1]
    try checkedCall("create a pipe") { afloat_pipe(&ends) }
    let output = FileDescriptor(owning: ends[0])
    let theirs = FileDescriptor(owning: ends[1])
    ends = [-1, -1]
    if errorsApart { try checkedCall("create a pipe") { afloat_pipe(&ends) } }
    let errors = errorsApart ? FileDescriptor(owning: ends[0]) : nil
    let theirErrors = errorsApart ? FileDescriptor(owning: ends[1]) : try theirs.duplicate()
    var actions = posix_spawn_file_actions_t()
    posix_spawn_file_actions_init(&actions)
    defer { posix_spawn_file_actions_destroy(&actions) }
    if takesInput { try checkedCall("create a pipe") { afloat_pipe(&ends) } }
    let input = takesInput ? FileDescriptor(owning: ends[1]) : nil
    defer { if takesInput { close(ends[0]) } }
    var memory: Int32 = -1
    defer { if memory >= 0 { close(memory) } }
    if takesInput {
      // The program waits for its input; we never wait for the program.
      _ = fcntl(ends[0], F_SETFL, 0)
      _ = fcntl(ends[1], F_SETFL, O_NONBLOCK)
      posix_spawn_file_actions_adddup2(&actions, ends[0], 0)
    } else if let wholeInput {
      let file = try checkedCall("create a memfd for the input of \(path)") { afloat_memfd_create("afloat-input", 1) }
      memory = file
      let count = try checkedCall("buffer the input of \(path)") { pwrite(file, wholeInput, wholeInput.count, 0) }
      guard count == wholeInput.count else { throw SystemError("buffer the input of \(path)", code: ENOSPC) }
      posix_spawn_file_actions_adddup2(&actions, file, 0)
    } else {
      posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0)
    }
    posix_spawn_file_actions_adddup2(&actions, theirs.raw, 1)
    posix_spawn_file_actions_adddup2(&actions, theirErrors.raw, 2)
    let code = afloat_spawn_closes_from(&actions, 3)
    guard code == 0 else { throw SystemError("start \(path)", code: code) }
    process = try ChildProcess.spawn(path, arguments: arguments, &actions, ownGroup: true, environment: environment)
    self.output = output
    self.errors = errors
    self.input = input
    if let descriptorLimit { afloat_limit_open_files_of(process.pid, descriptorLimit) }
  }

  package var group: ProcessGroup { ProcessGroup(leader: process.pid) }

  /// Writes to its standard input. False unless the pipe took everything at once.
  package borrowing func tell(_ bytes: [UInt8]) -> Bool {
    switch input {
    case .some(let input): Glibc.write(input.raw, bytes, bytes.count) == bytes.count
    case nil: false
    }
  }

  /// Waits until the program has ended, or there is something to be read, if that is asked for; sometimes for less.
  package borrowing func wait(forOutput: Bool) {
    var polls = [
      pollfd(fd: process.pidfd.raw, events: Int16(POLLIN), revents: 0),
      pollfd(fd: output.raw, events: Int16(POLLIN), revents: 0),
    ]
    _ = poll(&polls, forOutput ? 2 : 1, -1)
  }

  /// What it has printed, up to the room: nil when there is nothing now, no bytes at the end.
  package borrowing func read(_ room: inout [UInt8]) -> ArraySlice<UInt8>? { Self.read(output.raw, &room) }

  /// As `read`, of what it has printed on a standard error that is kept apart.
  package borrowing func readErrors(_ room: inout [UInt8]) -> ArraySlice<UInt8>? {
    guard let raw = errorDescriptor else { return [] }
    return Self.read(raw, &room)
  }

  private static func read(_ raw: Int32, _ room: inout [UInt8]) -> ArraySlice<UInt8>? {
    var count: Int
    repeat { count = Glibc.read(raw, &room, room.count) } while count < 0 && errno == EINTR
    return count < 0 ? nil : room[..<count]
  }

  /// Ends the program and everything in its group. Only before `ending` has answered: later the number may be another's.
  package borrowing func killGroup() { group.kill() }

  /// As `killGroup`, with the descendants that have made groups of their own. One whose parent has ended is not found.
  package borrowing func killTree() {
    let others = Processes.stopTree(of: process.pid)
    group.kill()
    for pid in others { kill(pid, SIGKILL) }
  }

  /// Whether the program itself has ended, reaped or not.
  package var hasEnded: Bool { ProcessDescriptor.hasEnded(process.pidfd, within: .zero) }

  /// How it ended; nil while it runs. Reaps it.
  package borrowing func ending() -> ProcessEnding? { process.ending() }
}

/// A program that is run to its end for what it prints.
extension Program {
  package struct Result: Sendable {
    /// Nil: it took too long or printed too much, and was killed.
    package var ending: ProcessEnding?
    package var output: [UInt8]
  }

  /// Waits at most `timeout`, for at most `limit` bytes of standard output and standard error.
  package static func run(
    _ path: String, arguments: [String], limit: Int, timeout: TimeSpan
  ) throws(SystemError) -> Result {
    let run = ChildRun(
      try Program(path, arguments: arguments, environment: ["PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C"]))
    var output: [UInt8] = []
    let outcome = try run.wait(
      until: Clock.monotonic + timeout, output: { bytes, _ in output += bytes }, while: { output.count <= limit })
    if case .ended(let ending) = outcome { return Result(ending: output.count <= limit ? ending : nil, output: output) }
    run.killGroup()
    run.reap(within: .seconds(2))
    return Result(ending: nil, output: output)
  }
}

/// What an operator's program should be, seen from outside.
extension Files {
  /// Why `path` cannot be run, or should not be, in words; nil if it can.
  package static func faultOfProgram(_ path: String) -> String? {
    var information = stat()
    guard stat(path, &information) == 0 else { return SystemError.last("look at \(path)").cause }
    guard information.st_mode & S_IFMT == S_IFREG else { return "it is not a regular file" }
    guard isExecutable(path) else { return "it is not executable (chmod +x \(path))" }
    guard information.st_mode & 0o022 == 0 else {
      return "it is writable by group or others (chmod go-w \(path))"
    }
    return nil
  }

  /// Why files below the folder `path` cannot be sent by the user that the balancer runs as, in words; nil if they can.
  package static func faultOfServedFolder(_ path: String) -> String? {
    var information = stat()
    guard stat(path, &information) == 0 else { return SystemError.last("look at \(path)").cause }
    guard information.st_mode & S_IFMT == S_IFDIR else { return "it is not a directory" }
    let user = Privileges.serviceUser()
    guard Privileges.isRoot, let entry = getpwnam(user) else { return nil }
    // It has to pass through each folder on the way.
    var folder = ""
    let parts: [Substring] = [""] + path.split(separator: "/")
    for part in parts {
      folder += folder.hasSuffix("/") ? "\(part)" : "/\(part)"
      guard stat(folder, &information) == 0 else { return SystemError.last("look at \(folder)").cause }
      let shift =
        information.st_uid == entry.pointee.pw_uid ? 6 : information.st_gid == entry.pointee.pw_gid ? 3 : mode_t(0)
      if information.st_mode >> shift & 1 == 0 {
        return "user \(user) lacks execute permission on the directory \(folder)"
      }
    }
    return nil
  }

  /// Why no file can be made in the folder `path`, in words; nil if it can.
  package static func faultOfFolder(_ path: String) -> String? {
    access(path, W_OK | X_OK) == 0 ? nil : SystemError.last("look at \(path)").cause
  }

  package static func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }
}

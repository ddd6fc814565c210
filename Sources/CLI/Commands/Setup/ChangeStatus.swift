// The exit statuses that `init`, `apply`, `members remove`, `key rotate` and `config rollback --all` share.

enum ChangeStatus: Int32 {
  case done, failed, invalid, refused, undone, unfinished

  static let help = """
    Exit status: 0 done; 1 failed; 2 wrong usage, or a file with errors; 3 refused, and nothing has changed; \
    4 applied, then undone; 5 unfinished, so run the command again.
    """

  func failure(_ message: String) -> CommandFailure { CommandFailure(Words.printable(message), exitStatus: rawValue) }
}

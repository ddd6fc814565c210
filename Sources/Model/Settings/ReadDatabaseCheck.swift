// The checks of databases: a greeting, or a login that may ask for the server's role.

import Control
import Primitives

extension Reader {
  private static let passwordExample: String = "file:check.password"
  private static let sentinelShape: String =
    "{master: mymaster, at: [192.0.2.21:26379, 192.0.2.22:26379, 192.0.2.23:26379]}"

  func databaseCheck(_ field: Field) -> HealthCheckConfiguration.Kind? {
    guard let database = HealthCheckConfiguration.Database(rawValue: field.name) else { return nil }
    if field.turnsOn { return .database(database, user: nil) }
    let own: [String] = database == .postgresql ? ["database"] : database == .redis ? ["sentinels"] : []
    guard let fields = self.fields(field, Keys(["user", "password", "role"] + own), shape: "{role: primary}") else {
      return nil
    }
    var login: DatabaseLogin = account(database, fields)
    let meant: [String: String] = [
      "master": "primary", "writer": "primary", "writable": "primary", "leader": "primary",
    ]
    login.role = choice(fields["role"], ["primary": .primary], meant: meant)
    login.databaseName = accountName(fields["database"], "a database", example: "postgres")
    login.sentinels = fields["sentinels"].flatMap(sentinels)
    if login.sentinels != nil { login.role = .primary }
    if database == .redis, fields["password"] == nil, let user = fields["user"] {
      add(user.keyPosition, "\(user.path) needs a password", "add password: \(Self.passwordExample)")
    }
    let isGreeting: Bool = login.role == nil && login.password == nil && login.databaseName == nil
    return isGreeting ? .database(database, user: login.user) : .login(login)
  }

  func galeraCheck(_ field: Field?) -> HealthCheckConfiguration.Kind? {
    var login: DatabaseLogin = DatabaseLogin(.mysql)
    if let field, !field.turnsOn {
      let shape: String = "{user: afloat, password: \(Self.passwordExample)}"
      guard let fields = self.fields(field, Keys(["user", "password"]), shape: shape) else { return nil }
      login = account(.mysql, fields)
    }
    login.role = .synced
    return .login(login)
  }

  /// The client libraries negotiate TLS inside their protocols, so they cannot reach a server behind a TLS proxy.
  func checkLogin(of pool: PoolConfiguration, at field: Field?) {
    let isSecured: Bool = pool.servers.contains { $0.tls != nil } || pool.discovery?.tls ?? pool.labelled?.tls != nil
    guard let field, pool.check.login?.needsLibrary == true, isSecured, pool.check.port == nil,
      pool.check.usesTLS == nil
    else { return }
    add(
      field.position, "\(field.path) cannot log in through the pool's `tls`",
      "set the check's `port` to that of the database itself")
  }

  private func account(_ database: HealthCheckConfiguration.Database, _ fields: Fields) -> DatabaseLogin {
    var login: DatabaseLogin = DatabaseLogin(database)
    login.user = accountName(fields["user"], "a user", example: "checker")
    login.password = fields["password"].flatMap(checkPassword)
    return login
  }

  private func accountName(_ field: Field?, _ what: String, example: String) -> String? {
    guard let field, let name: String = text(field, "the name of \(what)", example: example) else { return nil }
    if name.utf8.count > 63 || !HTTPWords.isFieldValue(name) {
      add(field.position, "\(field.path) is not a valid name", "use at most 63 printable ASCII characters")
    }
    return name
  }

  private func checkPassword(_ field: Field) -> DatabaseLogin.Password? {
    guard let text: String = field.text, text.hasPrefix("file:"), text.utf8.count > 5, !text.utf8.contains(0) else {
      // The value may be the password, so the message does not repeat it.
      add(
        field.position, "\(field.path) must be file:PATH, not the password itself",
        "for instance \(Self.passwordExample)")
      return nil
    }
    let path: String = LoadedConfiguration.resolve(String(text.dropFirst(5)), besides: file)
    checkPasswordPositions[path] = checkPasswordPositions[path] ?? field.position
    return DatabaseLogin.Password(path: path)
  }

  private func sentinels(_ field: Field) -> DatabaseLogin.Sentinels? {
    guard let fields = self.fields(field, Keys(["master", "at", "password"]), shape: Self.sentinelShape) else {
      return nil
    }
    let master: String? = required(fields, "master", "the name in `sentinel monitor`") {
      accountName($0, "a master", example: "mymaster")
    }
    let endpoints: [Endpoint]? = required(fields, "at", "the address and port of each Sentinel") { field in
      guard let items: [Field] = list(field, orOne: true, item: "192.0.2.21:26379") else { return nil }
      let found: [Endpoint] = items.compactMap { endpoint($0, wildcard: false, example: "192.0.2.21:26379") }
      let most: Int = DatabaseLogin.Sentinels.maximumCount
      if !(1...most).contains(items.count) {
        add(field.position, "\(field.path) has \(items.count) Sentinels", "list from 1 to \(most)")
      }
      if Set(found).count < found.count { add(field.position, "\(field.path) lists a Sentinel twice", "keep one") }
      return found
    }
    guard let master, let endpoints else { return nil }
    var sentinels: DatabaseLogin.Sentinels = DatabaseLogin.Sentinels(master: master, endpoints: endpoints)
    sentinels.password = fields["password"].flatMap(checkPassword)
    return sentinels
  }
}

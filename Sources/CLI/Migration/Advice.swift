// The reason and the nearest equal for directives that no translator takes.

struct Advice {
  /// Keywords between spaces. `a+b` stands for two words, and `a*` for every word that starts so.
  private let keywords: [String]
  let kind: Note.Kind
  let text: String
  /// Afloat always behaves as the keywords say, so their negation is a loss.
  private let isBuiltIn: Bool

  init(_ kind: Note.Kind, _ keywords: String, _ text: String, isBuiltIn: Bool = false) {
    self.isBuiltIn = isBuiltIn
    self.keywords = keywords.fields
    self.kind = kind
    self.text = text
  }

  static func on(_ directive: Directive) -> Advice {
    let words = Array(directive.words.drop { $0 == "no" })
    let table = directive.dialect == .haproxy ? (directive.isTCPOnly ? ofTCP : []) + haproxy : keepalived
    guard
      let advice = byArguments(words, directive) ?? find(words.prefix(2).joined(separator: "+"), in: table)
        ?? find(words.first ?? "", in: table)
    else { return Advice(directive.mayGuard ? .open : unknown.kind, "", unknown.text) }
    return directive[0] == "no" ? advice.negated : advice
  }

  /// For an option of `bind` or `server`, and for the action of a rule.
  static func on(option: String, value: String = "", of line: Directive) -> Advice {
    byArguments([option, value], line) ?? find(option, in: (line.isTCPOnly ? optionsOfTCP : []) + options) ?? unknown
  }

  /// The tables describe the loss of a setting, which does not fit a line that switches the setting off.
  private var negated: Advice {
    if isBuiltIn { return Advice(.changed, "", "This line is ignored: Afloat cannot switch this behaviour off.") }
    return kind == .needless
      ? self : Advice(.needless, "", "This line is not needed: the imported file does not switch this setting on.")
  }

  /// For keywords whose effect depends on the words behind them.
  private static func byArguments(_ words: [String], _ line: Directive) -> Advice? {
    switch words.first {
    case "source", "usesrc": return source(words, isTCP: line.isTCPOnly)
    case "errorfile" where words.last == "/dev/null" && !line.isTCPOnly:
      return Advice(
        .changed, "", "Afloat sends its own error response here, whereas HAProxy closed the connection without one.")
    case "stick-table" where words.contains("store"):
      return Advice(
        .needless, "",
        "Afloat needs no table: its limits keep their own counters on each node. "
          + "Other uses of this table have their own notes.")
    default: return nil
    }
  }

  private static func source(_ words: [String], isTCP: Bool) -> Advice {
    if let spoofed = words.value(after: "usesrc"), spoofed.hasPrefix("client") || spoofed.hasPrefix("hdr_ip") {
      return Advice(
        .incomplete, "",
        "This setting is ignored, so servers see connections coming from the Afloat node's address. "
          + "They can get the client's address from \(isTCP ? "" : "X-Forwarded-For or ")the PROXY protocol (`proxy_protocol`)."
      )
    }
    let address = SocketAddress(words[at: 1] ?? "")
    guard address?.host.isOne(of: "* ::") == true, !words.contains("usesrc"), !words.contains("interface") else {
      return Advice(
        .incomplete, "",
        "This setting is ignored, so the kernel's routes choose the interface and the source address towards the servers. "
          + "Make sure that the servers accept that address, or give the route a `src`.")
    }
    return address?.port.isEmpty == false
      ? Advice(
        .changed, "",
        "The kernel now chooses the source ports. To change their range, set net.ipv4.ip_local_port_range.")
      : Advice(
        .needless, "", "This setting is not needed: the kernel chooses the source address, as it did for HAProxy.")
  }

  private static func find(_ word: String, in table: [Advice]) -> Advice? {
    table.first { $0.keywords.contains { $0.before("*").map(word.hasPrefix) ?? ($0 == word) } }
  }

  private static let statistics =
    "This way of monitoring is not imported. Afloat shows its statistics in `afloat top`, "
    + "on its dashboard and at /metrics instead. "
    + "To serve the dashboard and /metrics, set `api.listen` and `api.token`."
  private static let ciphers =
    "Afloat's own TLS settings replace this one: it supports only TLS 1.2 and 1.3, "
    + "and `tls` can set only `min_version`, `ciphers` and `ciphersuites`."
  private static let resolver =
    "This DNS setting is ignored: Afloat resolves server names every 10 s, by the pool's `resolvers` or the system resolver."
  /// An unknown word may carry a service, so it needs a decision.
  private static let unknown = Advice(
    .incomplete, "",
    "This setting is not imported: it has no known equivalent in Afloat. "
      + "If you need it, look for a replacement in docs/reference/configuration.md."
  )

  private static let haproxy: [Advice] = [
    Advice(
      .needless,
      "daemon master-worker chroot user group uid gid pidfile ulimit-n quiet debug insecure-* external-check "
        + "set-dumpable mworker-max-reloads setcap expose-* fd-hard-limit resetenv unsetenv",
      "This line is ignored: the Afloat agent and its systemd unit manage processes and privileges."),
    Advice(
      .needless,
      "tune.* nbproc cpu-map bind-process spread-checks backlog fullconn maxpipes noepoll nosplice nopoll "
        + "nokqueue noreuseport nogetaddrinfo busy-polling thread-group* numa-cpu-mapping max-spread-checks maxsslconn maxcomp* "
        + "maxzlibmem ssl-engine ssl-mode-async max-keep-alive-queue",
      "This line is ignored: Afloat tunes itself. To choose the number of threads, set `balancer.threads`."),
    Advice(
      .needless, "option+splice-* option+tcp-smart-* option+nolinger option+http-no-delay",
      "This option is ignored: Afloat sets its socket options automatically."),
    Advice(
      .needless, "description id node localpeer zero-warning strict-limits profiling.* cluster-secret",
      "This line is ignored, because it does not affect traffic."),
    Advice(
      .needless, "stats+timeout stats+maxconn stats+bind-process",
      "This line is ignored: a socket takes 64 clients, and waits 10 s for a command unless a client sends `set timeout cli`."
    ),
    Advice(
      .needless, "unix-bind", "This line does not apply to `stats socket`, and each `bind` to a path has its own note."),
    Advice(.needless, "stats", "This line is ignored, because no proxy in mode http uses it."),
    Advice(.needless, "option+contstats", "This line is not needed: Afloat's statistics are always current."),
    Advice(.missing, "option+socket-stats", "The statistics have one row for each frontend, and none for its binds."),
    Advice(
      .needless, "ssl-default-bind-cipher* ssl-default-server-cipher*",
      "This line is ignored, because no imported TLS connection uses it."),
    Advice(.changed, "ssl-default-* ssl-dh-param-file", ciphers),
    Advice(.changed, "resolvers", resolver),
    Advice(
      .needless, "peers stick-table hash-type dynamic-cookie-key",
      "This line is ignored: with `affinity`, "
        + "all Afloat nodes choose the same server for a client without sharing a stick table."),
    Advice(
      .needless, "server-state-* load-server-state-from-file",
      "HAProxy's state file is no longer used: Afloat keeps server states across reloads automatically."),
    Advice(
      .needless, "hard-stop-after grace close-spread-time option+idle-close-on-response",
      "This line is ignored, because Afloat reloads without leaving an old process behind. "
        + "To limit how long a shutdown takes, set `balancer.stop_timeout`."),
    Advice(
      .needless,
      "option+abortonclose option+http-keep-alive option+http-use-htx option+http-pretend-keepalive "
        + "option+independent-streams option+http-ignore-probes option+disable-h2-upgrade",
      "This line is not needed: Afloat always behaves as if it were set.", isBuiltIn: true),
    Advice(
      .needless, "option+tcpka option+clitcpka option+srvtcpka clitcpka-* srvtcpka-*",
      "This line is ignored: Afloat always uses TCP keepalive. "
        + "To change its timing, set `keepalive` in a listener or pool.", isBuiltIn: true),
    Advice(
      .needless, "option+dontlognull option+log-health-checks",
      "This option is ignored: Afloat always logs health changes, and does not log empty connections.", isBuiltIn: true),
    Advice(
      .incomplete, "log-forward* program",
      "This section is not imported: Afloat does not forward logs or run helper programs. "
        + "Set up the forwarder or program as a separate service."),
    Advice(
      .changed, "log-send-hostname*",
      "Afloat always sends the machine's host name to a remote syslog server, and cannot send another name. "
        + "A local syslog daemon adds the name itself."),
    Advice(
      .changed,
      "log log-tag+* ring log-format+* option+dontlog-normal",
      "This setting is ignored, because no imported listener logs its requests with it. "
        + "The agent writes its own messages to the journal."
    ),
    Advice(
      .missing, "log-* error-log-format capture declare option+log* unique-id-format traces",
      "This logging setting is ignored. To shape the access log, set `to`, `format` and `only` under `log.access`."
    ),
    Advice(
      .incomplete, "unique-id-header",
      "Servers no longer get this header. Set it to the template {request_id} in the routes, "
        + "or set `log.access.format` to json, which sends X-Request-ID."),
    Advice(
      .needless, "filter+compression compression+algo compression+type compression+offload",
      "This line is not needed: HTTP listeners and routes compress wherever they have `compress`."),
    Advice(.incomplete, "compression", "This line is ignored. Afloat compresses only responses, as set by `compress`."),
    Advice(
      .missing, "cache filter+cache",
      "Afloat serves copies only while servers fail (`cache` of a route). To save load, cache on the backend servers."),
    Advice(
      .open, "filter",
      "This filter no longer runs: Afloat does not support filters. "
        + "If the filter blocks requests, run it in front of the servers."),
    Advice(
      .open, "rate-limit maxconnrate maxsessrate maxsslrate",
      "This rate limit no longer applies. To limit each client's requests, set `rate_limit` in an HTTP route."),
    Advice(
      .open, "option+checkcache",
      "Cacheable responses that set cookies are no longer blocked. "
        + "Make sure that the servers send a safe Cache-Control header."),
    Advice(
      .missing, "lua-*",
      "Lua scripts no longer run: Afloat does not support Lua. "
        + "To respond, redirect or edit headers, use HTTP routes instead."),
    Advice(
      .needless, "userlist", "These users are left out, because no imported route asks for their passwords."),
    Advice(
      .incomplete, "email-alert",
      "This mail setting is not imported. To get alerts by mail, add `alerts: [{mail: ADDRESS}]`."),
    Advice(.needless, "mailers", "This section is left out. The lines of `email-alert` have their own notes."),
    Advice(
      .incomplete, "transparent option+transparent",
      "Connections no longer go to the address that the client asked for. List each destination as a server of a pool."),
    Advice(
      .incomplete, "option+originalto",
      "Servers no longer get X-Original-To. Set that header to the template {local_address} in the routes."),
    Advice(
      .missing, "errorloc* http-error errorfiles",
      "This error response is not imported. For custom error pages, set `error_pages` in an HTTP listener or a pool."),
    Advice(
      .incomplete, "option+accept-*",
      "This option is ignored, so malformed HTTP is now refused. Fix the clients or servers that send it."),
    Advice(
      .missing, "h1-case-* option+h1-case-*",
      "The case of header names is no longer adjusted: Afloat passes the names on as it receives them."),
    Advice(
      .incomplete, "option+http_proxy",
      "This option is ignored: Afloat is not a forward proxy. Use a program such as Squid instead."),
    Advice(
      .missing, "option+http-buffer-request",
      "Request bodies are now streamed to the server instead of being buffered first. "
        + "The listener's `timeouts.client_body` aborts slow uploads."),
    Advice(
      .incomplete, "monitor",
      "This line is ignored: the monitor-uri path now always responds with 200. "
        + "To move a VIP when a pool is down, add `requires: [{pool: NAME}]` to the VIP."),
    Advice(
      .incomplete, "monitor-net",
      "Requests from this network now reach the servers. To answer them here, add an HTTP route with `match.source` and `respond`."
    ),
    Advice(
      .incomplete, "stick persist option+persist force-persist ignore-persist",
      "This persistence rule is not imported. For sticky sessions, set `affinity` in the pool; it applies to all clients."
    ),
    Advice(
      .missing, "option+prefer-last-server",
      "This option is ignored, so a client's next request may go to another server. "
        + "To keep a client on one server, set `affinity` in the pool."),
    Advice(
      .changed, "http-check tcp-check",
      "This line is ignored, because no imported health check uses it. "
        + "For a custom check, use `check: {script: PATH}`."),
    Advice(
      .changed, "timeout+tarpit", "This line is ignored: Afloat refuses requests at once, without a delay."),
    Advice(
      .needless,
      "acl timeout retries balance maxconn mode cookie default-server default_backend contimeout clitimeout srvtimeout http-reuse "
        + "option+forwardfor option+httpchk option+tcp-check option+httpclose option+http-server-close http-errors crt-base ca-base "
        + "option+redispatch redispatch redisp retry-on option+allbackups option+forceclose option+forwarded ssl-server-verify "
        + "option+external-check option+redis-check option+smtpchk option+pgsql-check option+mysql-check option+ldap-check "
        + "option+ssl-hello-chk option+http-restrict-req-hdr-names key-base errorfile",
      "This line is ignored, because no imported listener or pool uses it."),
  ]

  private static let options: [Advice] = [
    Advice(.incomplete, "force-sslv3 force-tlsv10 force-tlsv11", ciphers),
    Advice(
      .changed,
      "prefer-client-ciphers ssl-reuse tls-tickets tls-ticket-keys curves ecdhe no-ssl* no-tls* force-* ssl-m* allow-0rtt",
      ciphers),
    Advice(
      .changed, "alpn npn proto",
      "This option is ignored: Afloat negotiates h2 or http/1.1 only on listeners with `mode: http`. "
        + "For gRPC, use that mode and set `protocol: h2` in the pool."),
    Advice(
      .incomplete, "check-alpn check-proto",
      "This option is ignored: HTTP health checks use the same HTTP version as the pool's traffic "
        + "(the pool's `protocol`)."),
    Advice(.incomplete, "resolve-net", resolver),
    Advice(.needless, "resolvers resolve-* init-addr", resolver),
    Advice(
      .needless, "name id process thread tfo defer-accept backlog transparent pool-* mss tcp-ut nice shards max-reuse",
      "Afloat manages its sockets automatically, so this option is not needed."),
    Advice(
      .needless, "cookie",
      "This value is unused, because the backend has no `cookie` line. "
        + "For sticky sessions, set `affinity: cookie` in the pool."),
    Advice(
      .incomplete, "socks4 redir",
      "This option is not supported: Afloat proxies traffic directly to the server's address."),
    Advice(
      .needless, "inter fastinter downinter rise fall port",
      "On a server without `check`, this option had no effect in HAProxy either."),
    Advice(
      .needless, "ca-file verifyhost sni crt verify ciphers ciphersuites",
      "Without `ssl` or `verify`, this option had no effect in HAProxy either."),
    Advice(
      .incomplete, "agent-*",
      "The server's check agent is no longer polled: Afloat has no agent checks. "
        + "Have your program set states and weights with `afloat server`."),
    Advice(
      .missing, "minconn maxconn",
      "This limit is not imported. Use a server's `max_connections`, a pool's `queue` or a listener's `limits` instead."
    ),
    Advice(
      .incomplete, "addr",
      "This option is ignored: Afloat checks each server directly, at its own address. "
        + "To check another address, use `check: {script: PATH}`."),
    Advice(
      .incomplete, "check-*",
      "This option is ignored: a check connects like the pool's traffic, unless the pool's `check` says otherwise."),
    Advice(
      .missing, "on-error error-limit",
      "This option is not imported. To eject a server after failures, set `passive:` in its pool."),
    Advice(
      .open, "strict-sni",
      "Clients with an unknown SNI name now get the first certificate instead of being rejected. "
        + "Use routes to reject unknown hosts."),
    Advice(
      .open, "crl-file",
      "This CRL is ignored, so Afloat accepts a server certificate that has been revoked. "
        + "Pin the server's own certificate with `tls.ca`."
    ),
    Advice(
      .missing, "cache-*", "This rule is left out. Afloat serves copies only while servers fail (`cache` of a route)."),
    Advice(
      .missing, "capture set-log-level",
      "This rule is left out. To log a header, put its placeholder into a template in `log.access.format`. "
        + "To silence an HTTP route, set `log: no`."),
    Advice(
      .changed, "set-var* unset-var* sc-*",
      "This rule is left out: Afloat has no general-purpose counters, and the import inlines only simple variables. "
        + "Rules that read them have their own notes in this report."),
    Advice(
      .missing, "set-nice set-tos set-priority* wait-for-* early-hint strict-mode",
      "Afloat does not support this action, so requests are handled without it."),
    Advice(
      .needless, "track-sc*",
      "This tracking rule is left out: Afloat's limits track clients automatically."
    ),
    Advice(
      .needless, "inspect-delay",
      "This delay is ignored: a listener that routes by SNI automatically waits up to 10 s for the ClientHello."),
  ]

  private static let keepalived: [Advice] = [
    Advice(
      .needless, "authentication virtual_router_id router_id lvs_id version",
      "This setting is ignored: Afloat does not use VRRP. "
        + "Its nodes recognise each other by `cluster.name` and `cluster.key`."
    ),
    Advice(
      .changed, "advert_int",
      "This interval is ignored: Afloat's much faster heartbeats replace VRRP advertisements. "
        + "Set `cluster: {profile: vm}` on busy hosts."),
    Advice(
      .needless, "garp_* vrrp_garp_* vrrp_gna_*",
      "This line is ignored: Afloat sends a burst of gratuitous ARP when a VIP moves, "
        + "and repeats it periodically (the VIP's `announce` setting)."
    ),
    Advice(
      .missing, "notification_email* smtp_*",
      "This mail setting is not imported. To get alerts by mail, add `alerts: [{mail: ADDRESS}]`."),
    Advice(
      .needless, "enable_script_security script_security script_user",
      "This line is ignored. To find scripts with unsafe permissions, run `afloat check`."),
    Advice(
      .incomplete, "virtual_rules",
      "These routing rules no longer move with the VIP. "
        + "Add and remove them in a script, and set it as the VIP's `on_change`. "
        + "`afloat adopt keepalived` runs no hook, so add them on the holder right after it."),
    Advice(
      .incomplete, "static_*",
      "This block is not imported: Afloat does not manage static addresses, routes or rules. "
        + "Move its entries into the host's network configuration."
    ),
    Advice(
      .changed, "use_vmac vmac_* use_ipvlan",
      "The VIP no longer gets a virtual interface or MAC address: "
        + "Afloat announces the MAC address of the node that holds the VIP."),
    Advice(
      .open, "no_accept vrrp_strict",
      "This line is ignored, so the node that holds a VIP now accepts all packets sent to it. "
        + "Use nftables to block unwanted traffic."),
    Advice(
      .incomplete, "track_file vrrp_track_file",
      "The VIP no longer tracks this file. Add `requires: [{file: PATH}]` to test that the file exists, "
        + "or `requires: [{script: PATH}]` to test its contents."
    ),
    Advice(
      .needless, "vrrp_script vrrp_track_process virtual_server_group",
      "This block is ignored, because no imported VIP or listener uses it."),
    Advice(.incomplete, "enable_snmp* enable_traps enable_dbus snmp_*", statistics),
    Advice(
      .incomplete, "notify* vrrp_notify_* quorum* hysteresis",
      "This setting is not imported. Use a VIP's `on_change` to run a script when it moves, "
        + "its `requires` to make it depend on a pool, or `alerts` to get notified."),
    Advice(
      .missing, "dont_track_primary",
      "This line is ignored: a node whose link is down now counts as unreachable, "
        + "and another node takes over its VIPs."),
    Advice(
      .needless, "accept init_fail alpha inhibit_on_failure promote_secondaries",
      "This line is not needed: Afloat always behaves as if it were set."),
    Advice(
      .needless,
      "vrrp_* lvs_* nat_mask debug max_auto_priority mcast_src_ip native_ipv6 checker_* dynamic_interfaces process_name*",
      "This setting is ignored: Afloat uses neither VRRP nor IPVS."),
  ]
}

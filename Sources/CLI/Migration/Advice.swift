// The reason and the nearest equal for directives that no translator takes.

struct Advice {
  /// Keywords between spaces. `a+b` stands for two words, and `a*` for every word that starts so.
  private let keywords: [String]
  let kind: Note.Kind
  let text: String

  private init(_ kind: Note.Kind, _ keywords: String, _ text: String) {
    self.keywords = keywords.fields
    self.kind = kind
    self.text = text
  }

  static func on(_ directive: Directive) -> Advice {
    let words = directive.words.drop { $0 == "no" }
    let table = directive.dialect == .haproxy ? haproxy : keepalived
    return find(words.prefix(2).joined(separator: "+"), in: table) ?? find(words.first ?? "", in: table)
      ?? Advice(directive.mayGuard ? .open : unknown.kind, "", unknown.text)
  }

  /// For an option of `bind` or `server`, and for the action of a rule.
  static func on(option: String) -> Advice { find(option, in: options) ?? unknown }

  private static func find(_ word: String, in table: [Advice]) -> Advice? {
    table.first { $0.keywords.contains { $0.before("*").map(word.hasPrefix) ?? ($0 == word) } }
  }

  static let statistics =
    "Afloat shows its statistics in `afloat top`, on its dashboard and at /metrics instead. "
    + "To serve the dashboard and /metrics, set `api.listen` and `api.token`."
  private static let ciphers =
    "Afloat supports only TLS 1.2 and 1.3, and always uses the ciphers of Mozilla's intermediate profile."
  private static let resolver = "Afloat resolves server names through the system resolver, every 10 s."
  private static let ownSource =
    "Servers see connections coming from the Afloat node's address. "
    + "They can get the client's address from X-Forwarded-For or the PROXY protocol (`proxy_protocol`)."
  /// An unknown word may carry a service, so it needs a decision.
  private static let unknown = Advice(
    .incomplete, "",
    "There is no known equivalent in Afloat. Remove the setting if you do not need it; "
      + "docs/reference/configuration.md lists every key."
  )

  private static let haproxy: [Advice] = [
    Advice(
      .needless,
      "daemon master-worker chroot user group uid gid pidfile ulimit-n quiet debug insecure-* external-check "
        + "set-dumpable mworker-max-reloads setcap unix-bind expose-* fd-hard-limit resetenv unsetenv",
      "The Afloat agent and its systemd unit manage processes and privileges."),
    Advice(
      .needless,
      "tune.* nbproc cpu-map bind-process spread-checks backlog fullconn maxpipes noepoll nosplice nopoll "
        + "nokqueue noreuseport nogetaddrinfo busy-polling thread-group* numa-cpu-mapping max-spread-checks maxsslconn maxcomp* "
        + "maxzlibmem ssl-engine ssl-mode-async max-keep-alive-queue",
      "Afloat tunes itself; `balancer.threads` sets the number of threads."),
    Advice(
      .needless, "option+splice-* option+tcp-smart-* option+nolinger option+http-no-delay",
      "Afloat sets its socket options automatically."),
    Advice(
      .needless, "description id node localpeer zero-warning strict-limits profiling.* cluster-secret",
      "This does not affect traffic."),
    Advice(
      .needless, "stats+socket stats+timeout stats+maxconn",
      "Afloat has its own admin socket. Use `afloat pools` to view servers and `afloat server` to change them."),
    Advice(.missing, "stats option+contstats option+socket-stats", statistics),
    Advice(.changed, "ssl-default-* ssl-dh-param-file", ciphers),
    Advice(.changed, "resolvers", resolver),
    Advice(
      .needless, "peers stick-table hash-type dynamic-cookie-key",
      "All nodes choose the same server for a client without sharing a stick table."),
    Advice(
      .needless, "server-state-* load-server-state-from-file",
      "Afloat keeps server states across reloads automatically."),
    Advice(
      .needless, "hard-stop-after grace close-spread-time option+idle-close-on-response",
      "Afloat reloads without leaving an old process behind; `balancer.stop_timeout` limits how long a shutdown takes."),
    Advice(
      .needless,
      "option+abortonclose option+http-keep-alive option+http-use-htx option+http-pretend-keepalive "
        + "option+independent-streams option+http-ignore-probes option+disable-h2-upgrade",
      "Afloat always works this way."),
    Advice(
      .needless, "option+tcpka option+clitcpka option+srvtcpka clitcpka-* srvtcpka-*",
      "TCP keepalive is always on; to change its timing, set `keepalive` in a listener or pool."),
    Advice(
      .needless, "option+dontlognull option+log-health-checks",
      "Afloat always logs health changes, and does not log empty connections."),
    Advice(
      .incomplete, "log-forward* program",
      "Afloat does not forward logs or run helper programs. Run this as a separate service."),
    Advice(
      .missing,
      "log log-* error-log-format capture declare option+log* option+dontlog-normal unique-id-format ring traces",
      "Afloat's access log has one destination and no custom formats. "
        + "For the most detail, including a request ID, set `log.access.format` to json."
    ),
    Advice(
      .incomplete, "unique-id-header",
      "Servers no longer get this header. Afloat sends them X-Request-ID if you set `log.access.format` to json."),
    Advice(
      .missing, "compression filter+compression cache filter+cache",
      "Afloat does not compress or cache responses. Do that on the backend servers."),
    Advice(
      .open, "filter",
      "Afloat does not support filters. If this filter blocks requests, run it in front of the servers."),
    Advice(
      .open, "rate-limit maxconnrate maxsessrate maxsslrate",
      "This rate limit no longer applies. To limit requests, set `rate_limit` in a route."),
    Advice(
      .open, "option+checkcache",
      "Afloat does not block cacheable responses that set cookies. "
        + "Make sure that the servers send a safe Cache-Control header."),
    Advice(.missing, "lua-*", "Afloat does not support Lua. Routes can respond, redirect and edit headers."),
    Advice(
      .missing, "userlist",
      "Afloat has no password authentication. "
        + "Require client certificates (`tls.client_ca`), or check passwords on the backend servers."),
    Advice(
      .missing, "mailers email-alert",
      "This mail setting is not imported. To get alerts by mail, add `alerts: [{mail: ADDRESS}]`."),
    Advice(.incomplete, "source transparent option+transparent option+originalto", ownSource),
    Advice(
      .missing, "errorloc* http-error errorfile errorfiles",
      "This error response is not imported. For custom error pages, set `error_pages` in an HTTP listener."),
    Advice(.incomplete, "option+accept-*", "Afloat refuses malformed HTTP. Fix the clients or servers that send it."),
    Advice(
      .missing, "h1-* option+h1-*", "Afloat passes header names on as it receives them, and cannot adjust their case."),
    Advice(.incomplete, "option+http_proxy", "Afloat is not a forward proxy. Keep a program such as Squid for that."),
    Advice(
      .missing, "option+http-buffer-request",
      "Request bodies are streamed, not buffered; the listener's `timeouts.client_body` aborts slow uploads."),
    Advice(
      .incomplete, "monitor monitor-net",
      "The monitor-uri path now always responds with 200. "
        + "To move a VIP when a pool is down, add `requires: [{pool: NAME}]` to the VIP."),
    Advice(
      .incomplete, "stick persist option+persist force-persist ignore-persist",
      "This persistence rule is not imported. For sticky sessions, set `affinity` in the pool; it applies to all clients."
    ),
    Advice(
      .missing, "option+prefer-last-server",
      "Each request is balanced independently. To keep a client on one server, set `affinity` in the pool."),
    Advice(
      .missing, "http-check tcp-check",
      "No imported health check uses this line. For a custom check, use `check: {script: PATH}`."),
    Advice(
      .missing, "timeout+client-fin timeout+server-fin timeout+tarpit",
      "Afloat has no such timeout. "
        + "The nearest equivalent is the listener's `timeouts.tunnel`, which closes idle connections."),
    Advice(
      .needless,
      "acl timeout retries balance maxconn mode cookie default-server default_backend contimeout clitimeout srvtimeout http-reuse "
        + "option+forwardfor option+httpchk option+tcp-check option+httpclose option+http-server-close http-errors crt-base ca-base "
        + "option+redispatch redispatch redisp retry-on option+allbackups option+forceclose option+forwarded ssl-server-verify "
        + "option+external-check option+redis-check option+smtpchk option+pgsql-check option+mysql-check option+ldap-check "
        + "option+ssl-hello-chk option+http-restrict-req-hdr-names key-base",
      "No imported listener or pool uses this line."),
  ]

  private static let options: [Advice] = [
    Advice(.incomplete, "force-sslv3 force-tlsv10 force-tlsv11", ciphers),
    Advice(
      .changed,
      "prefer-client-ciphers ssl-reuse tls-tickets tls-ticket-keys ciphers ciphersuites curves ecdhe no-ssl* no-tls* force-* ssl-m* allow-0rtt",
      ciphers),
    Advice(
      .changed, "alpn npn proto",
      "Afloat negotiates h2 or http/1.1 only on listeners with `mode: http`. "
        + "For gRPC, use that mode and set `protocol: h2` in the pool."),
    Advice(
      .changed, "check-alpn check-proto",
      "HTTP health checks use the same HTTP version as the pool's traffic (the pool's `protocol`)."),
    Advice(.needless, "resolvers resolve-* init-addr", resolver),
    Advice(
      .needless, "name id process thread tfo defer-accept backlog transparent pool-* mss tcp-ut nice shards max-reuse",
      "Afloat manages its sockets automatically, so this option is not needed."),
    Advice(.incomplete, "source usesrc", ownSource),
    Advice(
      .missing, "cookie",
      "This value is unused, because the backend has no `cookie` line. "
        + "For sticky sessions, set `affinity: cookie` in the pool."),
    Advice(
      .incomplete, "socks4 redir",
      "This option is not supported: Afloat proxies traffic directly to the server's address."),
    Advice(
      .needless, "inter fastinter downinter rise fall port",
      "This server has no `check` option, so the setting had no effect in HAProxy either."),
    Advice(
      .needless, "ca-file verifyhost sni crt verify",
      "Without `ssl` or `verify`, this option had no effect in HAProxy either."),
    Advice(
      .incomplete, "agent-*",
      "Afloat has no agent checks. Have your program set states and weights with `afloat server`."),
    Advice(
      .missing, "minconn maxqueue maxconn",
      "This limit is not imported. Use a server's `max_connections`, a pool's `queue` or a listener's `limits` instead."
    ),
    Advice(
      .incomplete, "addr track check-*",
      "This option is ignored: Afloat checks each server directly, at its own address. "
        + "To check another address, use `check: {script: PATH}`."),
    Advice(
      .missing, "on-error error-limit",
      "This option is not imported. To eject a server after failed requests, set `passive:` in its pool."),
    Advice(.incomplete, "on-marked-up", "Connections to a backup server stay open when this server recovers."),
    Advice(
      .open, "strict-sni",
      "Clients with an unknown SNI name get the first certificate. Use routes to reject unknown hosts."),
    Advice(
      .open, "crl-file", "Afloat does not check servers against a CRL. Pin the server's own certificate with `tls.ca`."
    ),
    Advice(.missing, "cache-*", "Afloat does not cache responses. Do that on the backend servers."),
    Advice(
      .missing, "capture set-log-level",
      "Rules cannot change what Afloat logs. For the most detailed access log, set `log.access.format` to json."),
    Advice(
      .missing, "set-var* unset-var* sc-*",
      "Afloat has no variables or general-purpose counters. This report lists the rules that read them separately."),
    Advice(
      .missing, "set-nice set-tos set-priority* wait-for-* early-hint strict-mode",
      "Afloat does not support this action, so requests are handled without it."),
    Advice(
      .needless, "track-sc*",
      "Afloat needs no tracking rule: its `rate_limit` and `connections_per_source` settings track clients automatically."
    ),
    Advice(
      .needless, "inspect-delay", "A listener that routes by SNI automatically waits up to 10 s for the ClientHello."),
  ]

  private static let keepalived: [Advice] = [
    Advice(
      .needless, "authentication virtual_router_id router_id lvs_id version",
      "Afloat does not use VRRP. Its nodes recognise each other by `cluster.name` and `cluster.key`."
    ),
    Advice(
      .changed, "advert_int",
      "Afloat uses its own heartbeat, which is much faster. Set `cluster: {profile: vm}` on busy hosts."),
    Advice(
      .needless, "garp_* vrrp_garp_* vrrp_gna_*",
      "Afloat sends a burst of gratuitous ARP when a VIP moves, and repeats it periodically (the VIP's `announce` setting)."
    ),
    Advice(
      .missing, "notification_email* smtp_*",
      "This mail setting is not imported. To get alerts by mail, add `alerts: [{mail: ADDRESS}]`."),
    Advice(.needless, "enable_script_security script_security script_user", "`afloat check` warns of unsafe scripts."),
    Advice(
      .incomplete, "virtual_routes virtual_rules",
      "Afloat does not move IP routes or rules with a VIP. "
        + "Add and remove them in a script, and set it as the VIP's `on_change`."),
    Advice(
      .incomplete, "static_*",
      "Afloat does not manage static addresses, routes or rules. Move this block into the host's network configuration."
    ),
    Advice(
      .changed, "use_vmac vmac_* use_ipvlan",
      "Afloat uses no virtual MAC: it announces the MAC address of the node that holds the VIP."),
    Advice(
      .open, "no_accept vrrp_strict",
      "The node that holds a VIP accepts all packets sent to it. Use nftables to block unwanted traffic."),
    Advice(
      .incomplete, "track_file vrrp_track_file",
      "The VIP no longer tracks this file. Add `requires: [{file: PATH}]` to test that the file exists, "
        + "or `requires: [{script: PATH}]` to test its contents."
    ),
    Advice(
      .needless, "vrrp_script vrrp_track_process virtual_server_group", "Nothing that was imported uses this block."),
    Advice(.missing, "enable_snmp* enable_traps enable_dbus snmp_*", statistics),
    Advice(
      .missing, "notify* vrrp_notify_* quorum* hysteresis",
      "This setting is not imported. Use a VIP's `on_change` to run a script when it moves, "
        + "its `requires` to make it depend on a pool, or `alerts` to get notified."),
    Advice(
      .missing, "dont_track_primary",
      "A node whose link is down counts as unreachable, and another node takes over its VIPs."),
    Advice(.needless, "accept init_fail alpha inhibit_on_failure promote_secondaries", "Afloat always works this way."),
    Advice(
      .needless,
      "vrrp_* lvs_* nat_mask debug max_auto_priority mcast_src_ip native_ipv6 checker_* dynamic_interfaces process_name*",
      "Afloat uses neither VRRP nor IPVS."),
  ]
}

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

  static let statistics = "The dashboard, /metrics and `afloat top` show this. Set api: {listen, token}."
  private static let ciphers = "Afloat speaks TLS 1.2 and 1.3 with the ciphers of Mozilla's intermediate profile."
  private static let resolver = "Afloat resolves server names through the system resolver, every 10 s."
  private static let ownSource =
    "Servers see the node's address. X-Forwarded-For or proxy_protocol tells them the client's."
  /// An unknown word may carry a service, so it needs a decision.
  private static let unknown = Advice(
    .incomplete, "",
    "There is no known equivalent in Afloat. Remove the setting if you do not need it; "
      + "docs/reference/configuration.md lists every key."
  )

  private static let haproxy = [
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
      "Afloat tunes itself; balancer: {threads} sets the number of threads."),
    Advice(
      .needless, "option+splice-* option+tcp-smart-* option+nolinger option+http-no-delay", "Afloat tunes its sockets."),
    Advice(
      .needless, "description id node localpeer zero-warning strict-limits profiling.* cluster-secret",
      "This does not affect traffic."),
    Advice(
      .needless, "stats+socket stats+timeout stats+maxconn",
      "`afloat server` and `afloat pools` use the agent's socket."),
    Advice(.missing, "stats option+contstats option+socket-stats", statistics),
    Advice(.changed, "ssl-default-* ssl-dh-param-file", ciphers),
    Advice(.changed, "resolvers", resolver),
    Advice(
      .needless, "peers stick-table hash-type dynamic-cookie-key",
      "All nodes choose the same server for a client without sharing a stick table."),
    Advice(.needless, "server-state-* load-server-state-from-file", "Server states survive reloads."),
    Advice(
      .needless, "hard-stop-after grace close-spread-time option+idle-close-on-response",
      "A reload leaves no old process; balancer: {stop_timeout} limits how long a shutdown takes."),
    Advice(
      .needless,
      "option+abortonclose option+http-keep-alive option+http-use-htx option+http-pretend-keepalive "
        + "option+independent-streams option+http-ignore-probes option+disable-h2-upgrade",
      "Afloat always works this way."),
    Advice(
      .needless, "option+tcpka option+clitcpka option+srvtcpka clitcpka-* srvtcpka-*",
      "TCP keepalive is always on; the keepalive key sets its timing."),
    Advice(
      .needless, "option+dontlognull option+log-health-checks",
      "Afloat always logs health changes, and does not log empty connections."),
    Advice(
      .incomplete, "log-forward* program",
      "Afloat does not forward logs or run helper programs. Run this as a separate service."),
    Advice(
      .missing,
      "log log-* error-log-format capture declare option+log* option+dontlog-normal unique-id-format ring traces",
      "The access log has one target and fixed formats. The most detailed is log: {access: {format: json}}, with a request id."
    ),
    Advice(.incomplete, "unique-id-header", "With log: {access: {format: json}}, servers get X-Request-ID."),
    Advice(
      .missing, "compression filter+compression cache filter+cache",
      "Afloat does not compress or cache responses. Do that on the backend servers."),
    Advice(
      .open, "filter",
      "Afloat does not support filters. If this filter blocks requests, run it in front of the servers."),
    Advice(
      .open, "rate-limit maxconnrate maxsessrate maxsslrate", "The nearest equivalent is a route's rate_limit key."),
    Advice(.open, "option+checkcache", "Afloat does not inspect responses. Let the servers send Cache-Control."),
    Advice(.missing, "lua-*", "Afloat does not support Lua. Routes can respond, redirect and edit headers."),
    Advice(
      .missing, "userlist",
      "Afloat has no password authentication. Use tls: {client_ca}, or let the servers authenticate."),
    Advice(.missing, "mailers email-alert", "The nearest equivalent is alerts: [{mail: ADDRESS}]."),
    Advice(.incomplete, "source transparent option+transparent option+originalto", ownSource),
    Advice(
      .missing, "errorloc* http-error errorfile errorfiles",
      "The nearest equivalent is the error_pages key of a listener in mode http."),
    Advice(.incomplete, "option+accept-*", "Afloat refuses malformed HTTP. Fix the clients or servers that send it."),
    Advice(.missing, "h1-* option+h1-*", "Afloat keeps the case of header names."),
    Advice(.incomplete, "option+http_proxy", "Afloat is not a forward proxy. Keep a program such as Squid for that."),
    Advice(
      .missing, "option+http-buffer-request",
      "Request bodies are streamed, not buffered; timeouts: {client_body} aborts slow uploads."),
    Advice(
      .incomplete, "monitor monitor-net",
      "The monitor path always responds with 200. To move a VIP when a pool is down, give it requires: [{pool: NAME}]."),
    Advice(
      .incomplete, "stick persist option+persist force-persist ignore-persist",
      "The nearest equivalent is affinity, which applies to all clients of a pool."),
    Advice(
      .missing, "option+prefer-last-server",
      "Each request is balanced independently. The nearest equivalent is affinity."),
    Advice(.missing, "http-check tcp-check", "No check uses this line. For a custom check, use check: {script: PATH}."),
    Advice(
      .missing, "timeout+client-fin timeout+server-fin timeout+tarpit", "The nearest equivalent is timeouts: {tunnel}."),
    Advice(
      .needless,
      "acl timeout retries balance maxconn mode cookie default-server default_backend contimeout clitimeout srvtimeout http-reuse "
        + "option+forwardfor option+httpchk option+tcp-check option+httpclose option+http-server-close http-errors crt-base ca-base "
        + "option+redispatch redispatch redisp retry-on option+allbackups option+forceclose option+forwarded ssl-server-verify "
        + "option+external-check option+redis-check option+smtpchk option+pgsql-check option+mysql-check option+ldap-check "
        + "option+ssl-hello-chk option+http-restrict-req-hdr-names key-base",
      "No imported listener or pool uses this line."),
  ]

  private static let options = [
    Advice(.incomplete, "force-sslv3 force-tlsv10 force-tlsv11", ciphers),
    Advice(
      .changed,
      "prefer-client-ciphers ssl-reuse tls-tickets tls-ticket-keys ciphers ciphersuites curves ecdhe no-ssl* no-tls* force-* ssl-m* allow-0rtt",
      ciphers),
    Advice(
      .changed, "alpn npn proto",
      "Only mode http offers h2 and http/1.1. gRPC needs that mode, and protocol: h2 in its pool."),
    Advice(.changed, "check-alpn check-proto", "An http check speaks the protocol of its pool."),
    Advice(.needless, "resolvers resolve-* init-addr", resolver),
    Advice(
      .needless, "name id process thread tfo defer-accept backlog transparent pool-* mss tcp-ut nice shards max-reuse",
      "Afloat manages its sockets."),
    Advice(.incomplete, "source usesrc", ownSource),
    Advice(.missing, "cookie", "The backend has no cookie line. The nearest equivalent is affinity: cookie."),
    Advice(.incomplete, "socks4 redir", "Afloat connects to the server directly."),
    Advice(.needless, "inter fastinter downinter rise fall port", "HAProxy does not check this server either."),
    Advice(.needless, "ca-file verifyhost sni crt verify", "HAProxy does not use this without ssl or verify either."),
    Advice(
      .incomplete, "agent-*",
      "Afloat has no agent checks. Have your program set states and weights with `afloat server`."),
    Advice(.missing, "minconn maxqueue maxconn", "The nearest equivalents are max_connections, queue and limits."),
    Advice(
      .incomplete, "addr track check-*",
      "Each pool checks its servers' own addresses. check: {script: PATH} can check other addresses."),
    Advice(.missing, "on-error error-limit", "The nearest equivalent is the pool's passive key."),
    Advice(.incomplete, "on-marked-up", "Connections to a backup server stay open when this server recovers."),
    Advice(
      .open, "strict-sni",
      "Clients with an unknown SNI name get the first certificate. Use routes to reject unknown hosts."),
    Advice(
      .open, "crl-file", "Afloat does not check servers against a CRL. Pin the server's own certificate with tls: {ca}."
    ),
    Advice(.missing, "cache-*", "Afloat does not cache responses. Do that on the backend servers."),
    Advice(.missing, "capture set-log-level", "The most detailed access log is log: {access: {format: json}}."),
    Advice(
      .missing, "set-var* unset-var* sc-*", "Afloat has no variables. Rules that read them have notes of their own."),
    Advice(
      .missing, "set-nice set-tos set-priority* wait-for-* early-hint strict-mode", "Afloat treats all requests alike."),
    Advice(.needless, "track-sc*", "rate_limit and connections_per_source keep their own counters."),
    Advice(.needless, "inspect-delay", "A listener that routes by sni waits up to 10 s for the ClientHello."),
  ]

  private static let keepalived = [
    Advice(
      .needless, "authentication virtual_router_id router_id lvs_id version", "The cluster's name and key replace this."
    ),
    Advice(
      .changed, "advert_int",
      "Afloat uses its own heartbeat, which is much faster. Set cluster: {profile: vm} on busy hosts."),
    Advice(
      .needless, "garp_* vrrp_garp_* vrrp_gna_*",
      "Afloat sends gratuitous ARP in bursts, and then at the VIP's announce interval."),
    Advice(.missing, "notification_email* smtp_*", "The nearest equivalent is alerts: [{mail: ADDRESS}]."),
    Advice(.needless, "enable_script_security script_security script_user", "`afloat check` warns of unsafe scripts."),
    Advice(.incomplete, "virtual_routes virtual_rules", "Add and remove them in the VIP's on_change program."),
    Advice(.incomplete, "static_*", "Move this block into the host's network configuration."),
    Advice(
      .changed, "use_vmac vmac_* use_ipvlan",
      "Afloat uses no virtual MAC: it announces the MAC address of the node that holds the VIP."),
    Advice(
      .open, "no_accept vrrp_strict",
      "The holder accepts all packets for a VIP. Use nftables to block unwanted traffic."),
    Advice(
      .incomplete, "track_file vrrp_track_file",
      "requires: [{file: PATH}] only tests that the file exists. To test its contents, require a script."
    ),
    Advice(
      .needless, "vrrp_script vrrp_track_process virtual_server_group", "Nothing that was imported uses this block."),
    Advice(.missing, "enable_snmp* enable_traps enable_dbus snmp_*", statistics),
    Advice(
      .missing, "notify* vrrp_notify_* quorum* hysteresis",
      "The nearest equivalents are on_change, requires and alerts."),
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

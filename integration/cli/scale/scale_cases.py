"""What prove_scale.py does for each command and API route, or why it does nothing."""

# By command: the command lines of each case. A ; joins lines that are measured together, since the second undoes the first.
# EDIT gives every route of the file another header beforehand, on both members, and FILE is the first member's file.
COMMANDS: dict[str, list[str]] = {
    "status": ["status", "status --json"],
    "top": ["top --once --interval 0.2"],
    "members": ["members"],
    "vips": ["vips"],
    "pools": ["pools", "pools --json"],
    "listeners": ["listeners"],
    "certificates": ["certificates --all"],
    "events": ["events --limit 2000"],
    "errors": ["errors"],
    "explain": ["explain vip v0", "explain node n1", "explain server large/s7"],
    "server": ["server large/s7 drain; server large/s7 ready"],
    "switch": ["switch r98 large; switch r98 --back"],
    "move": ["move v0 n2 --force; move v0 n1 --force"],
    "drill": ["drill v0 --check"],
    "rolling": ["rolling --node n2 --check -- true"],
    "drain": ["drain n2 --force --yes; undrain n2"],
    "undrain": ["undrain n2"],
    "check": ["check FILE"],
    "agent": ["agent --check --config FILE --node n1"],
    "doctor": ["doctor --config FILE --node n1 --for 1s"],
    "reload": ["EDIT reload --check", "EDIT reload", "EDIT reload --all"],
    "config list": ["config list"],
    "config show": ["config show"],
    "config diff": ["config diff 1 2"],
    "apply": ["EDIT apply --force --watch 1s"],
    "config rollback": ["config rollback --all --force --watch 1s"],
    "import": [f"import {name}" for name in
               ("sites.cfg", "rules.cfg", "paths.cfg", "map.cfg", "servers.cfg", "users.cfg", "keepalived.conf")],
}
# Other commands must exit with 0. These report findings, or the state of the cluster.
EXIT_STATUSES = {"status": {0, 1, 2}, "import": {0, 3}, "doctor": {0, 1, 2}}

READ_ROUTES = [
    "/healthz", "/metrics", "/v1/access", "/v1/status", "/v1/members", "/v1/vips", "/v1/services", "/v1/pools", "/v1/listeners",
    "/v1/certificates", "/v1/figures", "/v1/drains", "/v1/events?limit=2000", "/v1/config", "/v1/config/versions",
    "/v1/config/text?number=1", "/v1/activity", "/v1/traffic", "/v1/rules", "/v1/drills", "/v1/alerts",
    "/v1/errors", "/v1/clients",
]
# The measurement of a command includes the agents' work for its route.
ROUTES_OF_COMMANDS = {
    "POST /v1/server": "server", "POST /v1/switch": "switch", "POST /v1/move": "move", "POST /v1/drain": "drain",
    "POST /v1/undrain": "undrain", "POST /v1/reload": "reload", "POST /v1/reload/all": "reload", "POST /v1/apply": "apply",
    "POST /v1/config/rollback/all": "config rollback", "POST /v1/rolling": "rolling",
}

WHOLE_STATISTICS = "show stat"
# Commands of HAProxy's socket whose response does not grow.
NARROW_STATISTICS = ["show info", "get weight large/s7", "show stat large 4 7", "show stat p1 -1 -1", "show servers state p1"]

# By reason: the commands and routes that are not measured.
EXCUSED: dict[str, list[str]] = {
    "its input does not grow": [
        "keygen", "version", "help", "risk-table", "init", "GET /", "GET /openapi.json", "GET /v1/certificates/authority",
        "POST /v1/certificates/renew"],
    "it only groups other commands": ["alerts", "dns", "cache", "config", "key", "cloud", "bgp", "direct"],
    "it reads the file as `check` does, and prints the set-up of one section": ["dns setup", "cloud setup", "bgp setup", "direct setup"],
    "it concerns one service and its members": [
        "services", "pause", "resume", "service", "GET /v1/leader/{name}", "POST /v1/pause", "POST /v1/resume", "POST /v1/service"],
    "it concerns the few receivers of alerts": ["alerts list", "alerts test", "POST /v1/alerts/test"],
    "it concerns the sites and their names, of which none grows here": ["dns show", "dns move", "GET /v1/dns", "POST /v1/dns/move"],
    "it concerns one URL, or a cache of a fixed size": [
        "cache show", "cache purge", "GET /v1/cache", "POST /v1/cache/fetch", "POST /v1/cache/purge"],
    "it concerns the blocks, which have a limit of their own": [
        "block", "unblock", "blocks", "GET /v1/blocks", "POST /v1/block", "POST /v1/unblock"],
    "it concerns the voters; any change of the file is an `apply`": [
        "members remove", "recover", "key rotate", "POST /v1/members/invite", "POST /v1/members/remove", "POST /v1/key/rotate"],
    "it concerns joined servers, whose scale is the subject of bench_zone.py": [
        "invite", "join", "leave", "forget", "label", "GET /v1/zone", "GET /v1/membership", "POST /v1/invite", "POST /v1/label",
        "POST /v1/forget", "POST /v1/join", "POST /v1/leave"],
    "it follows or changes the state of one run": ["GET /v1/rolling", "POST /v1/rolling/resume", "POST /v1/rolling/cancel"],
    "it watches one VIP for a given time": ["POST /v1/drill"],
    "it is a `reload` of a stored file": ["POST /v1/config/rollback"],
    "it needs a running keepalived, and happens once": ["adopt", "GET /v1/adoption", "POST /v1/adoption"],
}

"""Workloads of bench_wide.py: handshakes, TLS to servers, mode tcp and the PROXY protocol."""

from dataclasses import replace

from benchmarks.wide_model import MIB, NAME, PROXY_HEADER, TIE, Afloat, HAProxy, Load, Nginx, Origin, Setup, Workload, download, upload

NEW = Load(mode="full", connections=16)
CERTIFICATE = ("-c", "@DIR@/client.pem")
PROXIED = ("-g", PROXY_HEADER)

TLS = Setup(tls=True)
TO_TLS = Setup(origin=Origin.TLS)
PASSTHROUGH = Setup(
    Afloat((f"{{match: {{sni: {NAME}}}, pool: app}}",)),
    HAProxy("tcp-request inspect-delay 5s\n tcp-request content accept if { req.ssl_hello_type 1 }\n"
            f" use_backend app if {{ req.ssl_sni -i {NAME} }}"),
    Nginx("ssl_preread on; proxy_pass $pool;", f"map $ssl_preread_server_name $pool {{ {NAME} app; }}"),
    tcp=True, origin=Origin.TLS)
# nginx can send a PROXY header only in mode tcp.
PROXY_HTTP = Setup(Afloat(bind="proxy_protocol: yes, proxy_from: [127.0.0.0/8]"), HAProxy(bind="accept-proxy"), None, origin=Origin.PROXIED)
PROXY_TCP = replace(
    PROXY_HTTP, tcp=True, nginx=Nginx("set_real_ip_from 127.0.0.0/8; proxy_protocol on; proxy_pass app;", listen="proxy_protocol"))


def verifying(tickets: bool) -> Setup:
    """Afloat issues no tickets to clients with certificates. The peers issue them only where the client uses them."""
    return Setup(
        Afloat(tls='client_ca: "@DIR@/ca.crt"'),
        HAProxy(bind="ca-file @DIR@/ca.crt verify required" + ("" if tickets else " no-tls-tickets"),
                tuning="" if tickets else "tune.ssl.cachesize 0"),
        Nginx(outer=f"ssl_client_certificate @DIR@/ca.crt; ssl_verify_client on; ssl_session_tickets {'on' if tickets else 'off'};"),
        tls=True)


WORKLOADS = [
    Workload("handshake", "full handshake", TLS, NEW, limit=TIE),
    # Afloat resumes neither of the next two, on purpose.
    Workload("tls12-offered", "handshake, TLS 1.2 with resumption offered", TLS, replace(NEW, mode="offered", options=("-o",)), limit=None),
    Workload("certificate-offered", "client certificate, resumption offered", verifying(tickets=True),
             replace(NEW, mode="offered", options=CERTIFICATE), limit=None, refused=NEW),
    Workload("certificate-handshake", "client certificate, full handshake", verifying(tickets=False),
             replace(NEW, options=CERTIFICATE), limit=TIE, refused=NEW),
    Workload("certificate-request", "client certificate, request", verifying(tickets=False), Load(options=CERTIFICATE)),
    Workload("upload-tls", "upload 1 MiB, TLS", replace(TLS, bulk=True), upload(MIB, 16)),
    Workload("to-tls-kept", "TLS to servers, kept", TO_TLS),
    Workload("to-tls-1m", "TLS to servers, 1 MiB", replace(TO_TLS, bulk=True), download(MIB, 16)),
    Workload("to-tls-new", "TLS to servers, new connections", replace(TO_TLS, reuses_connections=False), Load(connections=16)),
    Workload("tcp-connection", "TCP connection rate", Setup(nginx=Nginx("proxy_pass app;"), tcp=True), NEW),
    Workload("sni", "SNI passthrough, a connection", PASSTHROUGH, NEW),
    Workload("proxy-http", "PROXY in and out, kept HTTP client", PROXY_HTTP, Load(options=PROXIED)),
    Workload("proxy-tcp", "PROXY in and out, TCP connection", PROXY_TCP, replace(NEW, options=PROXIED)),
]

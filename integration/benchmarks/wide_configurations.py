"""Writes a set-up of bench_wide.py as the configuration of Afloat, HAProxy and nginx.

The peers do the least work that still is the same job. They share server connections between clients, write X-Forwarded-For alone,
and have no log. No proxy checks its servers. nginx has no `open_file_cache`, because Afloat serves a replaced file at once.
"""

from benchmarks.wide_model import NAME, HAProxy, Nginx, Origin, Setup

HAPROXY = """
global
  nbthread 1
  maxconn 4000
  {tuning}
defaults
  {mode}
  timeout connect 3s
  timeout client 60s
  timeout server 60s
frontend web
  bind 127.0.0.1:{port} {bind}
  {frontend}
backend app
  {backend}
  {servers}
{sections}
"""
HAPROXY_BULK = "tune.bufsize 65536\n tune.h2.initial-window-size 1048576"
NGINX = """
daemon off; master_process off; pid @DIR@/nginx-{port}.pid; error_log stderr error; pcre_jit on;
events {{ worker_connections 16384; }}
{section} {{
  {common}
  upstream app {{ {upstream} }}
  {outer}
  server {{ {listen} {server} }}
}}
"""
NGINX_HTTP = """access_log off; keepalive_requests 100000000; keepalive_timeout 600s;
  client_body_temp_path @DIR@; proxy_temp_path @DIR@; fastcgi_temp_path @DIR@; uwsgi_temp_path @DIR@; scgi_temp_path @DIR@;
  client_max_body_size 0; proxy_request_buffering off; proxy_max_temp_file_size 0; proxy_http_version 1.1;
"""
NGINX_BULK = """proxy_buffer_size 64k; proxy_buffers 4 64k; proxy_busy_buffers_size 128k; grpc_buffer_size 64k;
  client_body_buffer_size 256k; http2_body_preread_size 256k; http2_chunk_size 16k; output_buffers 2 64k;
"""
NGINX_TLS = "ssl_protocols TLSv1.2 TLSv1.3; ssl_certificate @DIR@/www.pem; ssl_certificate_key @DIR@/www.pem;"
NGINX_TO_TLS = f"""proxy_ssl_protocols TLSv1.3; proxy_ssl_verify on; proxy_ssl_trusted_certificate @DIR@/ca.crt;
  proxy_ssl_name {NAME}; proxy_ssl_server_name on;"""


def addresses(setup: Setup) -> list[str]:
    return [f"127.0.{place // 250}.{place % 250 + 1}:{setup.origin.value}" for place in range(setup.servers)]


def entries(*parts: str | bool) -> str:
    """A YAML map of those parts that are texts."""
    return "{" + ", ".join(part for part in parts if part and isinstance(part, str)) + "}"


def afloat(setup: Setup, port: int) -> str:
    own = setup.afloat
    listener = entries(
        "bind: [" + entries(f'address: "127.0.0.1:{port}"', own.bind) + "]",
        f"routes: [{', '.join(own.routes)}]" if own.routes else "pool: app",
        setup.tcp and "mode: tcp",
        setup.http2 and not setup.tls and "http2: yes",
        setup.tls and "tls: " + entries(f'certificates: ["@DIR@/www.pem"], ports: [{port}]', own.tls))
    proxied = setup.origin == Origin.PROXIED and "proxy_protocol: v1"
    servers = (f"s{place}: " + entries(f'address: "{address}"', proxied) for place, address in enumerate(addresses(setup)))
    pool = entries(
        f"check: none, servers: {entries(*servers)}", own.pool,
        not setup.reuses_connections and "reuse: never",
        setup.origin == Origin.HTTP2 and "protocol: h2",
        setup.origin == Origin.TLS and not setup.tcp and f'tls: {{name: {NAME}, ca: "@DIR@/ca.crt"}}')
    return f"balancer: {{threads: 1}}\nlisteners:\n  web: {listener}\npools:\n  app: {pool}\n{own.top}\n"


def haproxy(setup: Setup, own: HAProxy, port: int) -> str:
    reuse = "http-reuse always" if setup.reuses_connections else "http-reuse never\n option http-server-close"
    mode = "mode tcp" if setup.tcp else f"mode http\n option forwardfor\n {reuse}"
    if setup.bulk and not setup.tls:
        mode += "\n option splice-auto"
    bind = "ssl crt @DIR@/www.pem alpn h2,http/1.1" if setup.tls else "proto h2" if setup.http2 else ""
    words = {Origin.PLAIN: "", Origin.HTTP2: "proto h2", Origin.PROXIED: "send-proxy",
             Origin.TLS: "" if setup.tcp else f"ssl verify required ca-file @DIR@/ca.crt sni str({NAME})"}[setup.origin]
    servers = [f"server s{place} {address} {words}" + (f" cookie s{place}" if "cookie" in own.backend else "")
               for place, address in enumerate(addresses(setup))]
    return HAPROXY.format(
        tuning=f"{HAPROXY_BULK if setup.bulk else ''}\n {own.tuning}", mode=mode, port=port, bind=f"{bind} {own.bind}",
        frontend=own.frontend, backend=own.backend, servers="\n  ".join(servers), sections=own.sections)


def nginx(setup: Setup, own: Nginx, port: int) -> str:
    upstream = own.upstream + "".join(f" server {address};" for address in addresses(setup))
    if setup.reuses_connections and not setup.tcp:
        upstream += " keepalive 4096; keepalive_requests 100000000;"
    common = "" if setup.tcp else NGINX_HTTP + (NGINX_BULK if setup.bulk else "") + (NGINX_TO_TLS if setup.origin == Origin.TLS else "")
    words = f"backlog=4096 {own.listen}{' http2' if setup.http2 else ''}{' ssl' if setup.tls else ''}"
    if not setup.tcp:
        words += " default_server"
    forwarded = "X-Forwarded-For $remote_addr;"
    if setup.origin == Origin.HTTP2:
        passing = f"grpc_pass grpc://app; grpc_set_header {forwarded}"
    else:
        scheme = "https" if setup.origin == Origin.TLS else "http"
        passing = f'proxy_pass {scheme}://app; proxy_set_header Connection ""; proxy_set_header {forwarded}'
    text = NGINX.format(
        port=port, section="stream" if setup.tcp else "http", common=common + (NGINX_TLS if setup.tls else ""), upstream=upstream,
        listen=f"listen 127.0.0.1:{port} {words};", server=own.server, outer=own.outer)
    return text.replace("@PASS@", passing).replace("@LISTEN@", f"listen 127.0.0.1:{port};")

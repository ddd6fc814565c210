"""Real programs on both sides: curl, nghttp, h2load and Chromium as clients, nginx and nghttpd as servers."""

import base64
import hashlib
import json
import re

import pytest
from lab import Backend, pki, wait_until
from proxy.http2.application import NOISE, serve_http1
from support import browser
from support.http2.peer import dial
from support.proxy.tls_peers import NAME
from support.proxy.tls_site import Site

CONFIGURATION = """log: {access: {to: $dir/access.log, format: json}}
listeners:
  web:
    bind: ["*:80", "*:443"]
    http2: yes
    tls: {certificates: [$dir/www.pem], redirect: no}
    routes:
      - {match: {path_prefix: /nginx}, pool: nginx, rewrite: {prefix: {from: /nginx, to: /files}}}
      - {match: {path_prefix: /nginx-h2}, pool: nginx2, rewrite: {prefix: {from: /nginx-h2, to: /files}}}
      - {match: {path_prefix: /nghttpd}, pool: nghttpd, rewrite: {prefix: {from: /nghttpd, to: /files}}}
      - {match: {path_prefix: /nghttpd-tls}, pool: secure, rewrite: {prefix: {from: /nghttpd-tls, to: /files}}}
      - {match: {path: /echo}, pool: echo}
      - {match: {path: /socket}, pool: socket}
pools:
  nginx: {servers: {s1: $b1:8080}, check: {http: /healthz}}
  nginx2: {servers: {s1: $b1:8090}, check: {http: /files/small}, protocol: h2}
  nghttpd: {servers: {s1: $b1:8091}, check: {http: /files/small}, protocol: h2}
  secure: {servers: {s1: $b1:8443}, check: {http: /files/small}, protocol: h2, tls: {name: www.example.org, ca: $dir/root.crt}}
  echo: {servers: {s1: $b1:8081}, check: none}
  socket: {servers: {s1: $b1:8082}, check: none}
"""
# It says GOAWAY after every 200 requests, so streams are refused all the time.
NGINX = """user root root; daemon off; pid {dir}/h2.pid; error_log {dir}/h2.err; events {{}}
http {{
  access_log off; keepalive_requests 200;
  client_body_temp_path {dir}; proxy_temp_path {dir}; fastcgi_temp_path {dir}; uwsgi_temp_path {dir}; scgi_temp_path {dir};
  server {{ listen {address}:8090 http2; root {root}; }}
}}
"""
PAGE = """<!doctype html><link rel=icon href="data:,"><p id=files></p><p id=socket></p><script>
Promise.all([...Array(40).keys()].map(async (n) => (await (await fetch(`small?${n}`)).text()).length))
  .then((sizes) => files.innerText = `${performance.getEntriesByType("navigation")[0].nextHopProtocol} ${sizes.reduce((a, b) => a + b)}`);
const line = new WebSocket(`wss://${location.host}/socket`);
line.onopen = () => line.send("hello");
line.onmessage = (message) => { socket.innerText = message.data; line.close(1000); };
line.onclose = (end) => socket.innerText += ` ${end.wasClean} ${end.code}`;
</script>"""
SERVERS = ["nginx", "nginx-h2", "nghttpd", "nghttpd-tls"]


def shout(_server, wire):
    """A WebSocket server for short frames. It repeats a text in capitals, and then the closing frame."""
    proof = hashlib.sha1(wire.head().get("sec-websocket-key").encode() + b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11").digest()
    wire.send(b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
              b"Sec-WebSocket-Accept: " + base64.b64encode(proof) + b"\r\n\r\n")
    for change in (bytes.upper, bytes):
        kind, size, *mask = wire.take(6)
        text = bytes(byte ^ mask[place % 4] for place, byte in enumerate(wire.take(size & 127)))
        wire.send(bytes([kind, len(text)]) + change(text))


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        host, root = site.backend, Backend(site.backend).start().directory
        for name, content in (("small", b"x" * 100), ("large", NOISE), ("page.html", PAGE.encode())):
            pki.replace(f"{root}/files/{name}", content)
        text = NGINX.format(dir=host.directory, address=host.address, root=root)
        host.start("/usr/sbin/nginx", "-p", host.directory, "-c", pki.replace(site.folder / "h2.conf", text.encode()), log="h2.log")
        nghttpd = ["/usr/sbin/nghttpd", "-d", root, "-a", host.address, "--echo-upload", "--trailer", "x-sum: abc"]
        host.start(*nghttpd, "--no-tls", "--max-concurrent-streams=4", "8091", log="nghttpd.log")
        host.start(*nghttpd, "8443", *[str(site.folder / "www.pem")] * 2, log="nghttpd.log")
        wait_until(lambda: len(host.run("ss", "-Hltn").stdout.splitlines()) == 4, 10, "four servers")
        site.serve(8081, serve_http1)
        site.serve(8082, shout)
        yield site.start(CONFIGURATION)


@pytest.mark.parametrize("server", SERVERS)
@pytest.mark.parametrize("option, scheme, version", [("--http2", "https", "2"), ("--http2-prior-knowledge", "http", "2"),
                                                     ("--http1.1", "https", "1.1"), ("--http2", "http", "1.1")])
def test_curl_downloads(site, server, option, scheme, version):
    saved, url = site.folder / "saved", f"{scheme}://{NAME}/{server}/large"
    assert site.curl(option, "-o", str(saved), "-w", "%{http_version} %{http_code}", url) == f"{version} 200"
    assert saved.read_bytes() == NOISE


@pytest.mark.parametrize("path", ["/echo", "/nghttpd/small", "/nghttpd-tls/small"])
def test_curl_uploads(site, path):
    saved = site.folder / "saved"
    site.curl("--http2", "--data-binary", "@" + pki.replace(site.folder / "upload", NOISE), "-o", str(saved), f"https://{NAME}{path}")
    assert saved.read_bytes() == NOISE


def test_nghttp_sends_and_gets_trailers_with_padding_and_small_windows(site):
    upload = pki.replace(site.folder / "upload", b"text\n" * 5000)
    output = site.lan.client.run("nghttp", "-vn", "--padding=100", "--window-bits=10", "--header-table-size=0", "--no-content-length",
                                 "-d", upload, "--trailer", "x-sum: abc", f"https://{site.address}/echo").stdout
    assert re.search(r"recv \(stream_id=\d+\) x-sum: abc", output) and "Some requests were not processed" not in output, output[-2000:]
    assert site.servers[0].heads[-1].body == b"text\n" * 5000


def test_nghttpds_trailers_reach_the_client(site):
    assert dial(site).ask("/nghttpd/small", fields=[("te", "trailers")]).trailers == [("x-sum", "abc")]


@pytest.mark.slow
@pytest.mark.parametrize("server", SERVERS)
@pytest.mark.parametrize("options", [["-m", "32"], ["--h1"]], ids=["h2", "http1"])
def test_h2load_loses_no_request(site, server, options):
    output = site.lan.client.run("h2load", "-n", "2400", "-c", "8", *options, f"https://{site.address}/{server}/small").stdout
    assert "2400 succeeded, 0 failed" in output and "2400 2xx" in output and "(240000) data" in output, output


@pytest.mark.slow
def test_chromium_loads_a_page_and_opens_a_websocket_on_its_connection(site):
    page = browser.Browser(site.lan.client, reaches=site.address, name=NAME)
    page.value("location = arguments[0]", f"https://{NAME}/nghttpd/page.html")
    page.wait_for("#files", "h2 4000")
    page.wait_for("#socket", "HELLO true 1000")

    def logged():
        return [json.loads(line) for line in (site.folder / "access.log").read_text().split("\n")[:-1] if '"/socket"' in line]

    assert [line["version"] for line in wait_until(logged, 10, "the WebSocket's line")] == ["HTTP/2.0"]

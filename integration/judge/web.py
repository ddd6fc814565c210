"""The web application behind the VIP, and one visit of it."""

import contextlib
import http.client
import socketserver
import threading
import time
from collections.abc import Callable, Sequence

from judge.network import inside
from lab import Host

LARGE = bytes(range(256)) * 256
BODIES = {"/": b"ok\n", "/large": LARGE, "/slow": LARGE}
# Seconds without a byte, after which a download counts as broken.
LONGEST_SILENCE = 8


class Server(socketserver.ThreadingTCPServer):
    daemon_threads, request_queue_size = True, 128


def serve(host: Host, downloads_end: threading.Event, is_active: Callable[[], bool] = lambda: True,
          is_foreign: Callable[[], bool] = lambda: False) -> None:
    """Serves port 80 from threads of this process. `/slow` trickles until `downloads_end` is set. A foreign site has only `/`."""
    class Handler(socketserver.StreamRequestHandler):
        disable_nagle_algorithm = True

        def handle(self) -> None:
            with contextlib.suppress(OSError, LookupError):
                while True:
                    body = BODIES[path := self.rfile.readline().decode("latin-1").split()[1]]
                    while self.rfile.readline().strip():
                        pass
                    status = 404 if is_foreign() and path != "/" else 200 if is_active() else 503
                    self.wfile.write(b"HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n" % (status, len(body)))
                    while path == "/slow" and not downloads_end.wait(0.1):
                        body = body[self.wfile.write(body[:10]):]
                    self.wfile.write(body)

    threading.Thread(target=inside(host, lambda: Server(("", 80), Handler)).serve_forever, daemon=True).start()


def fetch(source: str, vip: str, limit: float, paths: Sequence[str] = ("/", "/large"), begun: Callable[[], None] = lambda: None) -> str:
    """Returns the error, or "". A cookie makes the request for the large response fill a packet too."""
    end = time.monotonic() + limit
    try:
        with contextlib.closing(http.client.HTTPConnection(vip, 80, min(limit, LONGEST_SILENCE), (source, 0))) as connection:
            for path in paths:
                connection.request("GET", path, headers={"Cookie": "c=" + "x" * 2000 * (path == "/large")})
                response, body = connection.getresponse(), b""
                begun()
                while time.monotonic() < end and (part := response.read1()):
                    body += part
                response.close()
                if response.status != 200:
                    return str(response.status)
                if body != BODIES[path]:
                    return "incomplete"
    except (OSError, http.client.HTTPException) as error:
        return type(error).__name__
    return ""

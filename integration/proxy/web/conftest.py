"""`ask` sends one request to the module's balancer. Each test that uses it runs over HTTP/1.1 and over HTTP/2."""

import pytest
from support.http2.peer import Message, dial
from support.proxy.tls_fixtures import fresh, site
from support.proxy.tls_peers import NAME

__all__ = ["fresh", "site"]


@pytest.fixture(params=["http1", "http2"])
def ask(request, site):
    def send(path="/", fields=(), method="GET", body=b"", port=443, host=NAME):
        pairs = [*(fields.items() if isinstance(fields, dict) else fields), *([("content-length", str(len(body)))] if body else [])]
        if request.param == "http2":
            return dial(site, port).ask(path, method, [(name.lower(), value) for name, value in pairs], body, host=host)
        wire = site.secure(port)
        lines = "".join(f"{name}: {value}\r\n" for name, value in pairs)
        wire.send(f"{method} {path} HTTP/1.1\r\nHost: {host}\r\n{lines}\r\n".encode("latin-1") + body)
        head, content = wire.response(method)
        found = [(name, value) for name, values in head.fields.items() for value in values]
        return Message([(":status", str(head.status)), *found], bytearray(content), is_whole=True)

    return send

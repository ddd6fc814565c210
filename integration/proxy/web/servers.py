"""An application that reports the request that it got, and the balancer's statistics."""

import json
import zlib
from typing import Any

from lab.zone import ask
from support.http2.peer import Message
from support.proxy.peers import Head, Server, Wire, request_loop
from support.proxy.tls_site import Site


def _report(_: Server, wire: Wire, head: Head, body: bytes | None) -> None:
    """The request's headers X-Status and X-Reply become the response's status and header lines."""
    if body is None:
        wire.send(b"HTTP/1.1 100 Continue\r\n\r\n")
        body = wire.body(head)
    method, target, _version = head.first.split()
    text = json.dumps({name: head.get(name) for name in head.fields} | {"method": method, "target": target, "crc": zlib.crc32(body)})
    lines = "".join(f"{line}\r\n" for line in head.fields.get("x-reply", []))
    wire.send(f"HTTP/1.1 {head.get('x-status', '200')} X\r\nContent-Length: {len(text)}\r\n{lines}\r\n{'' if method == 'HEAD' else text}")


application = request_loop(_report)


def seen(response: Message) -> Any:
    """The request as the application got it."""
    assert response.status == 200, (response, response.body)
    return json.loads(response.body)


def figures(site: Site, listener: str = "web") -> Any:
    return next(one for one in ask(site.agent, "figures")["listeners"] if one["name"] == listener)

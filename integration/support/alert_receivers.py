"""Receivers of alerts on a host of the lab: a web server and a mail server."""

import asyncio
import email
import email.policy
import json
import socket
import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from aiosmtpd.smtp import SMTP, AuthResult

from lab.lan import Host

SECRET = "s3cr3t"


def listen(host: Host, port: int) -> socket.socket:
    listener: socket.socket = host.socket()
    listener.bind((host.address, port))
    listener.listen()
    return listener


class Webhook:
    """Keeps the messages that it answers with 200. It answers with 429 once it has `limit` of them."""

    def __init__(self, host: Host, tls: ssl.SSLContext | None = None) -> None:
        self.url = f"http{'s' if tls else ''}://{host.address}:8065/hooks/{SECRET}"
        self.status = 200
        self.limit: int | None = None
        self.date: str | None = None
        self.messages: list[dict[str, Any]] = []
        # A refusal has these fields, and this body in place of the request's path.
        self.refusal: tuple[dict[str, str], bytes] | None = None
        self.user_agents: list[str] = []
        hook = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                hook.user_agents.append(self.headers["User-Agent"])
                is_right = self.path.partition("?")[0].endswith(SECRET) and self.headers["Content-Type"] == "application/json"
                status = hook.status if is_right else 400
                if len(hook.messages) == hook.limit:
                    status = 429
                if status == 200:
                    hook.messages.append(message)
                self.send_response_only(status)
                if hook.date:
                    self.send_header("Date", hook.date)
                fields, body = hook.refusal if hook.refusal and status != 200 else ({}, self.path.encode())
                for name, value in {**fields, "Content-Length": str(len(body))}.items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(body)

        self.server = ThreadingHTTPServer((host.address, 8065), Handler, bind_and_activate=False)
        self.server.socket.close()
        self.server.socket = tls.wrap_socket(listen(host, 8065), server_side=True) if tls else listen(host, 8065)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def events(self) -> list[tuple[str, str, str]]:
        return [(event["kind"], event["subject"], event["status"]) for message in self.messages for event in message["events"]]

    def close(self) -> None:
        self.server.shutdown()
        self.server.server_close()


class MailServer:
    """Plain on port 25, TLS with a stalling QUIT on 465, and STARTTLS with a password on 587."""

    def __init__(self, host: Host, tls: ssl.SSLContext) -> None:
        self.mails: dict[str, Any] = {}
        self.loop = asyncio.new_event_loop()
        strict = {"tls_context": tls, "require_starttls": True, "auth_required": True, "authenticator": self.sign_in}
        self.servers = [self.serve(host, 25, None), self.serve(host, 465, tls), self.serve(host, 587, None, **strict)]
        self.thread = threading.Thread(target=self.loop.run_forever, daemon=True)
        self.thread.start()

    def serve(self, host: Host, port: int, tls: ssl.SSLContext | None, **options: Any) -> asyncio.Server:
        return self.loop.run_until_complete(
            self.loop.create_server(lambda: SMTP(self, hostname="mail", loop=self.loop, **options), sock=listen(host, port), ssl=tls))

    def sign_in(self, *arguments: Any) -> Any:
        return AuthResult(success=tuple(arguments[-1]) == (b"lb", SECRET.encode()), handled=False)

    async def handle_DATA(self, _server: Any, _session: Any, envelope: Any) -> str:  # noqa: N802  (aiosmtpd names it)
        if envelope.rcpt_tos[0].startswith("full@"):
            return "552 the mailbox is full"
        self.mails[envelope.rcpt_tos[0]] = email.message_from_bytes(envelope.content, policy=email.policy.strict)
        return "250 OK"

    async def handle_QUIT(self, server: Any, _session: Any, _envelope: Any) -> str:  # noqa: N802  (aiosmtpd names it)
        if server.transport.get_extra_info("sockname")[1] == 465:
            await asyncio.sleep(60)
        return "221 Bye"

    def close(self) -> None:
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.thread.join()
        for server in self.servers:
            server.close()
        self.loop.close()

"""A client of an agent's API. It holds every JSON answer against openapi.json, and allows no field that is not described there."""

import http.client
import json
import re
import socket
import ssl
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import jsonschema

from lab import Agent, pki
from support import ROOT

DESCRIPTION_TEXT = (ROOT / "Sources/Agent/API/Static/openapi.json").read_text()
DESCRIPTION = json.loads(
    DESCRIPTION_TEXT, object_hook=lambda part: {**part, "additionalProperties": False} if "properties" in part else part)
OPERATIONS = {(method.upper(), path): one for path, methods in DESCRIPTION["paths"].items() for method, one in methods.items()}
AUTHORITY = pki.authority()
TOKEN = "a-token-of-the-lab-0123456789abcdef"
PORT = 7780


def write_token(agent: Agent, token: str = TOKEN, name: str = "api.token") -> None:
    pki.replace(Path(agent.directory, name), f"{token}\n".encode(), 0o600)


def write_certificate(agent: Agent) -> pki.Identity:
    identity = AUTHORITY.issue(agent.host.address)
    identity.write(Path(agent.directory, "certificates/api.pem"))
    return identity


def validate(value: object, schema: dict[str, Any]) -> None:
    jsonschema.Draft202012Validator({**schema, "components": DESCRIPTION["components"]}).validate(value)


def _hold_against_description(method: str, target: str, status: int, value: object) -> None:
    for (known, path), operation in OPERATIONS.items():
        if known == method and re.fullmatch(re.sub(r"\{\w+\}", "[^/]+", path), target.partition("?")[0]):
            response = operation["responses"].get(str(status)) or operation["responses"].get(f"{status // 100}XX")
            assert response, f"{method} {target} answers {status}, which is not described: {value}"
            if "$ref" in response:
                response = DESCRIPTION["components"]["responses"][response["$ref"].split("/")[-1]]
            validate(value, response["content"]["application/json"]["schema"])


@dataclass
class Answer:
    status: int
    headers: http.client.HTTPMessage
    text: str

    @property
    def json(self) -> Any:
        return json.loads(self.text)


@dataclass
class Client:
    dial: Callable[[], socket.socket]
    token: str | None = TOKEN

    def using(self, token: str | None) -> "Client":
        return Client(self.dial, token)

    def _connect(self, method: str, target: str, body: object, headers: dict[str, str] | None) -> http.client.HTTPConnection:
        connection = http.client.HTTPConnection("localhost")
        connection.sock = self.dial()
        fields = {"Authorization": f"Bearer {self.token}"} if self.token else {}
        connection.request(method, target, None if body is None else json.dumps(body), fields | (headers or {}))
        return connection

    def ask(self, target: str, body: object = None, headers: dict[str, str] | None = None) -> Answer:
        """GET, or POST if there is a body."""
        method = "GET" if body is None else "POST"
        with closing(self._connect(method, target, body, headers)) as connection:
            response = connection.getresponse()
            answer = Answer(response.status, response.headers, response.read().decode())
        if answer.text and answer.headers["content-type"] == "application/json":
            _hold_against_description(method, target, answer.status, answer.json)
        return answer

    def ok(self, target: str, body: object = None) -> Any:
        answer = self.ask(target, body)
        assert answer.status in (200, 202), f"{target}: {answer.status} {answer.text}"
        return answer.json

    def answers(self) -> bool:
        try:
            return self.ask("/healthz").status == 200
        except OSError:
            return False

    def follow(self, query: str = "", after: str = "") -> Iterator[dict[str, str]]:
        """The fields of each server-sent event that has an id or data, until the stream ends."""
        with closing(self._connect("GET", f"/v1/events?follow{query}", None, {"Last-Event-ID": after})) as connection:
            response = connection.getresponse()
            assert response.headers["content-type"] == "text/event-stream"
            fields: dict[str, str] = {}
            try:
                for line in response:
                    name, _, value = line.decode().rstrip("\n").partition(": ")
                    if name in ("id", "event", "data"):
                        fields[name] = value
                    elif line == b"\n" and fields:
                        yield fields
                        fields = {}
            except http.client.IncompleteRead:
                return


def over_tls(agent: Agent) -> Client:
    context = ssl.create_default_context(cadata=AUTHORITY.certificate_pem.decode())
    host = agent.host
    return Client(lambda: context.wrap_socket(host.lan.client.connect(host.address, PORT, timeout=30), server_hostname=host.address))


def over_loopback(agent: Agent, port: int = PORT) -> Client:
    return Client(lambda: agent.host.connect("127.0.0.1", port, timeout=30))


def over_socket(agent: Agent) -> Client:
    def dial() -> socket.socket:
        connection = socket.socket(socket.AF_UNIX)
        connection.settimeout(30)
        connection.connect(agent.socket)
        return connection

    return Client(dial, None)

"""Keys for applications with habits of their own: error pages, reuse, their own cookies, dialogues, ports, a remote log."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from lab import invariant, wait_until
from support.proxy.lone_balancer import ask
from support.proxy.peers import Wire, plain, request_loop


@request_loop
def mirror(server, wire, head, _body):
    """Answers with its address and two fields of the request, and sets the cookies that the request asks for."""
    body = "|".join([server.address, head.get("cookie"), head.get("x-forwarded-port")])
    cookies = "".join(f"Set-Cookie: {value}\r\n" for value in head.fields.get("set", []))
    wire.send(f"HTTP/1.1 200 OK\r\n{cookies}Content-Length: {len(body)}\r\n\r\n{body}")


def seen(site, fields="", **options):
    return ask(site, fields=fields, **options)[1].decode().split("|")


def change(site, old, new):
    site.agent.write(Path(site.agent.configuration).read_text().replace(old, new))
    return site.agent.afloat("reload")


def test_error_pages_replace_our_own_errors_only(lone, tmp_path):
    (tmp_path / "busy.html").write_bytes(b"<p>gr\xfc\xdfe</p>" * 10_000)
    (tmp_path / "400.http").write_text("\ufeffHTTP/1.0 403 No\nConnection: close\nContent-Length: 1\nContent-Type: text/x-own\n\nrefused\n")
    site = lone(plain(b"its own", "503 Busy"), listener=f"error_pages: {{5xx: {tmp_path}/400.http, 503: {tmp_path}/busy.html, "
                                                        f"4xx: {tmp_path}/400.http}}")
    assert ask(site)[1] == b"its own"
    head, body = ask(site, fields="Bad Name: 1\r\n")
    assert (head.status, head.get("content-type"), body) == (403, "text/x-own", b"refused\n")
    site.agent.afloat("server", "app/b1", "maint")
    wait_until(lambda: ask(site)[1] == (tmp_path / "busy.html").read_bytes(), 5, "the page")
    wire = site.dial()
    assert [ask(site, method=method, wire=wire)[0].get("content-type") for method in ("HEAD", "GET")] == ["text/html"] * 2
    for content, words in ((b"x" * 300_000, "256 KiB"), (b"HTTP/1.1 503 No\n<html>", "line 2"), (b"HTTP/1.", "first line"), (b"new", "")):
        (tmp_path / "busy.html").write_bytes(content)
        assert words in site.agent.afloat("reload").stderr
    assert ask(site)[1] == b"new"
    (tmp_path / "busy.html").unlink()
    site.agent.stop()
    site.agent.start()
    wait_until(lambda: "cannot use the error page" in site.agent.afloat("status").stdout, 10, "a start without the page")
    assert ask(site)[1] == b"refused\n"


def test_reuse_never_holds_from_the_reload_on(lone):
    site = lone(mirror, pool="reuse: safe")
    wire = site.dial()
    seen(site, wire=wire), seen(site, wire=wire)
    assert "pools.app.reuse: safe → never" in change(site, "safe", "never").stdout
    seen(site, wire=wire), seen(site, wire=wire)
    assert len(site.servers[0].wires) == 3


def test_the_applications_cookie_keeps_its_client_and_reaches_it_unchanged(lone):
    site = lone(mirror, mirror, pool="affinity: {cookie: {name: SID, set_by: server}}")
    assert "set-cookie" not in ask(site)[0].fields
    untouched = ["XSID=1; SID=2", "SID=; Max-Age=0", 'SID=""']
    head, body = ask(site, fields="".join(f"Set: {value}\r\n" for value in ["SID=a~b; Path=/", 'SID="q"', *untouched]))
    first, quoted, *others = head.fields["set-cookie"]
    (tag,) = re.fullmatch(r"SID=(\w{16})~a~b; Path=/", first).groups()
    assert (quoted, others) == (f'SID="{tag}~q"', untouched)
    wire = site.dial()
    for _ in range(4):
        server, cookies, _ = seen(site, f"Cookie: a=1; SID={tag}~a~b; b={tag}~\r\nCookie: {quoted}\r\n", wire=wire)
        assert (server, cookies) == (body.decode().split("|")[0], f'a=1; SID=a~b; b={tag}~, SID="q"')
    for sent in ("SID=old", f"SID={'0' * 16}~old"):
        answers = {tuple(seen(site, f"Cookie: {sent}\r\n", wire=wire)[:2]) for _ in range(4)}
        assert answers == {(one.address, "SID=old") for one in site.servers}


@pytest.mark.parametrize("listener, fields, port", [
    ("", "X-Forwarded-Port: 1\r\n", "80"), ("forwarded: {port: no}", "", ""),
    ("forwarded: {trust: [192.0.2.0/24], keep: X-Forwarded-Port}", "X-Forwarded-Port: 443\r\n", "443"),
    ("forwarded: {trust: [192.0.2.0/24]}", "X-Forwarded-Proto: https\r\n", "")])
def test_servers_learn_the_port(lone, listener, fields, port):
    assert seen(lone(mirror, listener=listener), fields)[2] == port


def test_a_port_that_the_host_contradicts_is_told_only_on_request(lone):
    site = lone(mirror, listener="forwarded: {port: auto}")
    assert [seen(site, host=host)[2] for host in ("h:8080", "h:80", "192.0.2.1", "[2001:db8::1]")] == ["", "80", "80", "80"]
    change(site, "auto", "yes")
    assert seen(site, host="h:8080")[2] == "80"


def test_a_rule_on_the_host_field_holds_for_the_host_of_a_target(lone):
    wire = lone(mirror, listener="routes: [{match: {header_regex: {Host: admin}}, respond: {status: 204}}]").dial()
    wire.send("GET http://admin.example/ HTTP/1.0\r\n\r\n")
    with invariant():
        assert wire.response()[0].status == 204


@pytest.mark.parametrize("on_down", ["finish", "reset"])
def test_a_failed_dialogue_takes_the_server_down(lone, on_down):
    replies, heard = ["250 ok\r\n"], set()

    def mail(_server, wire):
        wire.send("220 host250\r\n")
        for _ in range(10):
            heard.add(wire.until(b"\n"))
            wire.send(replies[0])

    steps = r'[{expect: "220"}, {send: "HELO "}, {send: "x\r\n"}, {expect: "250"}, {expect: ok}, {send: "QUIT\r\n"}]'
    site = lone(mail, listener="mode: tcp", pool=f"on_down: {on_down}", check=f"{{tcp: {steps}, every: 100ms, timeout: 500ms, fall: 2}}")
    wait_until(lambda: site.agent.server_states() == {"b1": "up"} and heard == {b"HELO x\r\n", b"QUIT\r\n"}, 10, "a whole dialogue")
    wire = site.dial()
    wire.until(b"\n")
    replies[0] = "421 no\r\n"
    wait_until(lambda: site.agent.server_states() == {"b1": "down"}, 10, "failed checks")
    assert "at expect step 2" in site.agent.afloat("pools", "--json").stdout
    if on_down == "reset":
        with pytest.raises(ConnectionResetError):
            wire.more()
    else:
        wire.send("NOOP\r\n")
        assert wire.until(b"\n") == b"421 no\r\n"


def test_a_range_of_ports_reaches_the_ports_of_the_server(lone):
    site = lone(mirror, pool="port: +1000")
    assert "at most 1024" in change(site, '"*:80"', '"*:7000-9000"').stderr
    assert "lower port" in change(site, "7000-9000", "7000-6000").stderr
    assert change(site, "7000-6000", "6100-7099").returncode == 0
    for _ in range(2):
        wait_until(lambda: "0.0.0.0:6100-7099" in site.agent.afloat("listeners").stdout, 10, "the range")
        for port, status in [(7080, 200), *[(6100, 502)] * 8, (7099, 502), (7080, 200)]:
            assert ask(site, wire=Wire(site.lan.client.connect(site.lan.nodes[0].address, port)))[0].status == status
        site.agent.stop()
        site.agent.start()


def test_the_access_log_goes_to_another_host(lone):
    site = lone(mirror)
    assert change(site, "pools:", f'log: {{access: {{to: "syslog://{site.lan.client.address}"}}}}\npools:').returncode == 0
    wait_until(lambda: ask(site) and "UDP port 514" in site.agent.afloat("status").stdout, 10, "a warning")
    script = "import socket; s = socket.socket(type=socket.SOCK_DGRAM); s.bind(('', 514)); print(s.recv(9999).decode())"
    receiver = site.lan.client.start(sys.executable, "-c", script, stdout=subprocess.PIPE, text=True)
    wait_until(lambda: ask(site) and receiver.poll() is not None, 10, "a line", every=0.1)
    assert re.match(r'<134>\w{3} [ \d]\d \S+ \S+ afloat-balancer\[\d+\]: .*"GET / HTTP/1.1" 200', receiver.stdout.read())

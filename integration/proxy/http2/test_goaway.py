"""A connection ends in two steps, so that no request is lost: at its idle time-out, at some reloads, and at a stop."""

import signal

import pytest
from lab import invariant
from support.http2 import frames
from support.http2.frames import ACK, LARGEST, Code, Kind
from support.http2.peer import dial
from support.proxy.tls_peers import answer
from support.proxy.tls_site import Site

WARNING = (LARGEST, Code.NO_ERROR)


def configuration(more="", body="one", has_web=True):
    web = f"""  web:
    bind: ["*:443"]
    tls: {{certificates: [$dir/www.pem]}}
    pool: played
    routes: [{{match: {{path: /ping}}, respond: {{body: {body}}}}}]
    {more}
"""
    return f"""listeners:
{web if has_web else ""}  hasty:
    bind: ["*:444"]
    tls: {{certificates: [$dir/www.pem], ports: [444]}}
    timeouts: {{idle: 500ms}}
    pool: played
    routes: [{{match: {{path: /ping}}, respond: {{body: pong}}}}]
pools:
  played: {{servers: {{s1: $b1:8083}}, check: none}}
"""


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        site.listen(8083)
        yield site.start(configuration())


def running_stream(site, port=443):
    client = dial(site, port)
    stream, server = client.open(), site.accept(8083)
    server.head()
    return client, stream, server


def finishes_after_two_steps(client, stream, server):
    client.until(lambda: len(client.goaways) == 2)
    assert client.goaways == [WARNING, (stream.id, Code.NO_ERROR)] and client.pings
    server.send(answer())
    assert client.outcome(stream).body == b"ok" and stream.is_whole
    client.wait_for_close()


def test_a_request_that_crosses_the_first_goaway_is_served(site):
    client = dial(site, 444)
    client.answers_pings = False
    assert client.ask("/ping").status == 200
    client.until(lambda: client.goaways and client.pings)
    crossing = client.open("/ping")
    client.send(frames.frame(Kind.PING, 0, client.pings[0], ACK))
    client.wait_for_close()
    assert crossing.body == b"pong" and client.goaways[:2] == [WARNING, (crossing.id, Code.NO_ERROR)]


def test_the_second_goaway_comes_also_without_an_acknowledgement(site):
    client = dial(site, 444)
    client.answers_pings = False
    assert client.ask("/ping").status == 200
    client.wait_for_close()
    assert client.goaways[:2] == [WARNING, (1, Code.NO_ERROR)]


def test_pings_do_not_keep_an_idle_connection(site):
    client = dial(site, 444)
    assert client.ask("/ping").status == 200
    client.until(lambda: client.sync() or client.goaways)
    assert client.goaways[0] == WARNING


def test_a_connection_with_a_running_stream_is_not_idle(site):
    client, stream, server = running_stream(site, 444)
    younger = dial(site, 444)
    younger.ask("/ping")
    younger.wait_for_close()
    server.send(answer())
    assert client.outcome(stream).is_whole and not client.goaways


@pytest.mark.parametrize("change", [{"has_web": False}, {"more": "http2: no"}, {"more": "limits: {streams: 50}"},
                                    {"more": "limits: {head_size: 8KiB}"}], ids=["removed", "http2", "streams", "head_size"])
def test_a_reload_of_the_connections_terms_ends_it_after_its_streams(site, change):
    site.reload(configuration())
    running = running_stream(site)
    site.reload(configuration(**change))
    finishes_after_two_steps(*running)


def test_a_stream_after_the_second_goaway_is_not_served(site):
    site.reload(configuration())
    client, stream, server = running_stream(site)
    site.reload(configuration("limits: {streams: 50}"))
    client.until(lambda: len(client.goaways) == 2)
    late = client.open("/ping")
    client.sync()
    finishes_after_two_steps(client, stream, server)
    assert late.status is None


def test_another_reload_keeps_the_connection_and_holds_for_its_next_stream(site):
    site.reload(configuration())
    client, stream, server = running_stream(site)
    site.reload(configuration("served_by_header: X-Served-By", body="two"))
    assert client.ask("/ping").body == b"two"
    server.send(answer())
    assert client.outcome(stream).body == b"ok" and not client.goaways


def test_a_clients_goaway_lets_its_streams_finish(site):
    site.reload(configuration())
    client, stream, server = running_stream(site)
    client.send(frames.goaway(0))
    client.sync()
    server.send(answer())
    assert client.outcome(stream).body == b"ok"


def test_new_terms_for_client_certificates_admit_no_further_stream(site):
    site.reload(configuration())
    client, stream, server = running_stream(site)
    site.reload(configuration().replace("www.pem]}", "www.pem], client_ca: $dir/clients.crt}"))
    client.until(lambda: client.goaways)
    assert client.goaways == [(stream.id, Code.NO_ERROR)], "a warning would leave time for more streams"
    late = client.open("/ping")
    client.sync()
    server.send(answer())
    client.wait_for_close()
    with invariant():
        assert late.status is None
    assert stream.is_whole


def test_a_stop_lets_running_streams_finish(fresh):
    fresh.listen(8083)
    fresh.start("balancer: {stop_timeout: 30s}\n" + configuration())
    running, idle = running_stream(fresh), dial(fresh)
    fresh.agent.process.send_signal(signal.SIGTERM)
    finishes_after_two_steps(*running)
    idle.wait_for_close()
    assert idle.goaways[:2] == [WARNING, (0, Code.NO_ERROR)]
    fresh.hang_up()
    assert fresh.agent.process.wait(20) == 0


def test_a_stream_that_outlasts_the_stop_never_looks_whole(fresh):
    fresh.listen(8083)
    fresh.start("balancer: {stop_timeout: 300ms}\n" + configuration())
    client, stream, server = running_stream(fresh)
    server.send(b"HTTP/1.1 200 OK\r\n\r\nbegun")
    client.until(lambda: stream.body)
    assert fresh.agent.stop() == 0
    client.wait_for_close()
    assert not stream.is_whole

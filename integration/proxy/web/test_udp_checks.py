"""UDP checks against a port that echoes, one that never responds, and a closed one."""

import sys

from lab import wait_until

SERVER = """
import socket
echo, mute = socket.socket(type=socket.SOCK_DGRAM), socket.socket(type=socket.SOCK_DGRAM)
echo.bind(("", 7))
mute.bind(("", 9))
while True:
    echo.sendto(*echo.recvfrom(9999))
"""
# By pool: the port, the check, and its result.
CHECKS = {
    "binary": (7, 'send: {hex: "00ff 8001"}, expect: {hex: "ff80"}', "answered in"),
    "empty": (7, 'send: "", expect: ""', "answered in"),
    "wrong": (7, "send: PING, expect: PONG", "unexpected response: PING"),
    "mute": (9, 'send: PING, expect: ""', "no response"),
    "sink": (9, "send: PING", "no ICMP error"),
    "closed": (11, "send: PING", "port unreachable"),
}


def test_a_udp_check_judges_responses_and_icmp_errors(fresh):
    fresh.backend.start(sys.executable, "-c", SERVER, log="udp.log")
    pools = "".join(f"  {name}: {{servers: {{s1: $b1:{port}}}, check: {{udp: {{{check}}}, down: 2s}}}}\n"
                    for name, (port, check, _) in CHECKS.items())
    fresh.start(f'listeners: {{web: {{bind: ["*:80"], pool: binary}}}}\npools:\n{pools}')

    def all_agree():
        return all(CHECKS[pool["name"]][2] in pool["servers"][0]["last_check"] for pool in fresh.agent.query("pools"))

    wait_until(all_agree, 30, "the expected results", every=0.2)

"""`certificates: acme` on a lone balancer: explanations of faults, the authority's limits and windows, and the child's powers."""

import base64
import json
import threading
from datetime import UTC, datetime, timedelta, timezone
from pathlib import Path

import pytest
from cryptography import x509

from lab import pki, wait_until
from lab.agent import Agent
from support.acme_authority import FRONT, PEBBLE, problem

NAME = "www.example.org"


@pytest.fixture
def site(stage, authority_on):
    """Starts an authority and a lone balancer for `names`. `prepare` sets the authority up first."""
    lan = stage.lan(nodes=1)
    agent = Agent(lan.nodes[0], "")

    def start(*names, prepare=lambda _: None, **options):
        authority = authority_on(lan, **options)
        authority.resolver.names.update({name: [agent.host.address] for name in names})
        prepare(authority)
        agent.write(f'listeners: {{web: {{bind: ["*:80", "*:443"], pool: app, tls: {authority.tls(*names)}}}}}\n'
                    f'pools: {{app: {{servers: {{s: "{lan.client.address}:8080"}}, check: none}}}}\n')
        return agent.start(), authority

    start.host = agent.host
    yield start
    if agent.process:
        print(agent.afloat("certificates").stdout, agent.afloat("status").stdout, Path(agent.log).read_text())
        agent.stop()


def says(agent, words, command="certificates"):
    wait_until(lambda: words in agent.afloat(command).stdout, 30, f"'{words}' in afloat {command}", every=0.2)


def served(agent, authority, name=NAME):
    return wait_until(lambda: authority.served(agent.host.address, name), 30, f"a certificate for {name}", every=0.1)


@pytest.mark.slow
def test_wrong_dns_and_a_closed_port_are_explained_and_cost_no_order(site):
    def prepare(authority):
        del authority.resolver.names["typo.example.org"]
        authority.resolver.names["old.example.org"] = [authority.host.address]

    site.host.run("nft", "add table inet wall; add chain inet wall in { type filter hook input priority 0; };"
                  "add rule inet wall in tcp dport 80 drop")
    agent, authority = site(NAME, "typo.example.org", "old.example.org", prepare=prepare)
    says(agent, "DNS has no address for typo.example.org")
    says(agent, f"old.example.org resolves to {authority.host.address} instead of {agent.host.address}, and port 80 refuses")
    says(agent, f"{NAME} resolves to {agent.host.address}, but port 80 does not answer (open port 80 in the firewall")
    says(agent, "DNS has no address for typo.example.org", "status")
    assert authority.orders == []
    says(agent, "ACME has issued no certificate", "status")
    site.host.run("nft", "delete table inet wall")
    served(agent, authority)
    says(agent, "ACME has issued no certificate for typo.example.org", "status")
    assert agent.afloat("status").returncode == 1
    file = Path(agent.directory, f"state/acme/certificates/{NAME}.pem")
    content = file.read_text()
    file.write_text("damaged")
    wait_until(lambda: file.read_text() == content, 30, "the file's repair")
    assert authority.ordered() == [NAME]


@pytest.mark.slow
def test_refusals_are_explained_and_a_restart_orders_nothing_again(site):
    until = datetime.now(UTC).replace(second=30) + timedelta(days=2)
    answers = {"limited.example.org": problem(429, "rateLimited", Retry_After=f"{until:%a, %d %b %Y %T} GMT"),
               "huge.example.org": (201, {}, b" " * 70_000), "html.example.org": (201, {}, b"<html>")}

    def prepare(authority):
        authority.on_order = lambda order: answers.get(order["identifiers"][0]["value"])
        # The node finds itself under this name, while the authority is led to a closed port.
        authority.files[0].write("hosts", f"{site.host.address} inside.example.org\n")
        authority.resolver.names["inside.example.org"] = [authority.host.address]

    def explained():
        says(agent, f"rateLimited: the test says so; next attempt at {until:%FT%H:%M}")
        for words in ("longer than 64 KiB", "is not valid ACME", "the CA must reach port 80"):
            says(agent, words)

    names = [NAME, "inside.example.org", *answers]
    agent, authority = site(*names, prepare=prepare)
    certificate = served(agent, authority)
    explained()
    agent.stop()
    agent.start()
    assert served(agent, authority) == certificate
    explained()

    # A damaged file is replaced. That order also shows that the other names have had their chance.
    agent.stop()
    Path(agent.directory, f"state/acme/certificates/{NAME}.pem").write_text("damaged")
    agent.start()
    assert served(agent, authority) != certificate
    assert authority.ordered() == sorted([*names, NAME])


@pytest.mark.slow
def test_an_order_that_another_site_has_finished_is_placed_again_at_once(site):
    link = "https://authority.example/docs/rate-limits/#new-certificates-per-registered-domain"
    limited = json.dumps({"type": "urn:ietf:params:acme:error:rateLimited", "detail": "too many " * 50 + link}).encode()

    def prepare(authority):
        authority.finalize_refusals = [problem(403, "orderNotReady"), problem(429, "rateLimited")]
        # A busy or slow authority costs no further order.
        authority.poll_answers = [problem(429, "rateLimited", Retry_After="1"), (200, {"Retry-After": "86400"}, b'{"status":"processing"}')]
        refusal = (429, problem(429, "rateLimited")[1], limited)
        authority.on_order = lambda order: None if order["identifiers"][0]["value"] == NAME else refusal

    agent, authority = site(NAME, "limited.example.org", prepare=prepare)
    served(agent, authority)
    assert authority.ordered().count(NAME) == 2 and not authority.poll_answers
    says(agent, link)


def test_an_authority_with_an_unknown_certificate_gets_no_request(site):
    def prepare(authority):
        pki.authority("Another Root").write_certificate(authority.ca)

    agent, _ = site(NAME, prepare=prepare)
    says(agent, "for a private CA, set `acme.ca` to its certificate file")


@pytest.mark.slow
def test_the_authority_brings_a_renewal_forward(site):
    asked = []

    def window(identifier):
        asked.append(identifier)
        start = datetime.now(timezone(timedelta(hours=5))) + timedelta(hours=-2 if len(asked) == 1 else 2)
        return start.isoformat(), (start + timedelta(hours=1)).isoformat()

    def prepare(authority):
        authority.window = window
        authority.on_order = lambda order: problem(409, "alreadyReplaced") if "replaces" in order else None

    agent, authority = site(NAME, prepare=prepare, lifetime=50)
    first = served(agent, authority)
    wait_until(lambda: served(agent, authority) != first, 25, "a renewal before the usual 30 s", every=0.2)
    key = first.extensions.get_extension_for_class(x509.AuthorityKeyIdentifier).value.key_identifier
    serial = first.serial_number.to_bytes(first.serial_number.bit_length() // 8 + 1, "big")
    assert asked[0] == ".".join(base64.urlsafe_b64encode(part).decode().rstrip("=") for part in (key, serial))
    assert [order.get("replaces") for order in authority.orders] == [None, asked[0], None]


def test_the_child_has_no_powers_and_ends_with_the_agent_whose_order_is_repeated(site):
    arrived, released = threading.Event(), threading.Event()

    def hold(_):
        arrived.set()
        released.wait(60)
        return problem(500, "serverInternal")

    agent, authority = site(NAME, prepare=lambda authority: setattr(authority, "on_order", hold))
    assert arrived.wait(30)
    child = Path(f"/proc/{agent.child('afloat')}")
    for thread in (child / "task").iterdir():
        status = dict(line.split(":", 1) for line in (thread / "status").read_text().splitlines())
        assert "0" not in status["Uid"].split()
        assert [int(status[key], 16) for key in ("CapPrm", "CapEff", "CapBnd", "NoNewPrivs")] == [0, 0, 0, 1]
    assert not [file for file in (child / "fd").iterdir() if int(file.name) > 2 and file.readlink().is_absolute()]
    assert "libcurl" not in Path(f"/proc/{agent.pid}/maps").read_text()
    agent.kill()
    wait_until(lambda: not (child / "exe").exists(), 10, "the child's end")
    released.set()
    authority.on_order = lambda _: None
    agent.start()
    served(agent, authority)
    says(agent, "OK", "status")


@pytest.mark.slow
def test_a_busy_authority_costs_no_attempt_and_a_bad_chain_is_not_kept(site):
    answers = {"busy.example.org": problem(429, "rateLimited", Retry_After="600"), "down.example.org": problem(503, "serverInternal")}

    def with_wrong_intermediate(chain):
        issuer = x509.load_pem_x509_certificate(chain).issuer.rfc4514_string().removeprefix("CN=")
        return b"".join(chain.partition(b"-----END CERTIFICATE-----\n")[:2]) + pki.authority().intermediate(issuer).certificate_pem

    def prepare(authority):
        authority.on_order = lambda order: answers.get(order["identifiers"][0]["value"])
        authority.on_chain = with_wrong_intermediate

    agent, _ = site(NAME, *answers, prepare=prepare)
    for words in ("rateLimited", "serverInternal", "did not sign the certificate"):
        says(agent, words)
    folder = Path(agent.directory, "state/acme")
    assert not list(folder.rglob("*.pem"))
    attempts = json.loads((folder / "attempts.json").read_text())
    assert [attempts[name]["failures"] for name in (NAME, *answers)] == [1, 0, 0]
    assert 600 <= attempts["busy.example.org"]["retryAt"] - attempts["busy.example.org"]["startedAt"] < 3600


def attempt_after_failure(agent, name, seconds=30):
    file = Path(agent.directory, "state/acme/attempts.json")

    def failed():
        attempt = json.loads(file.read_text()).get(name, {}) if file.exists() else {}
        return "failed" in attempt.get("outcome", {}) and attempt

    return wait_until(failed, seconds, f"the failure of {name}", every=0.5)


@pytest.mark.slow
def test_a_lost_connection_costs_no_hour(site):
    def hang_up(_order):
        raise ConnectionResetError

    agent, _ = site(NAME, prepare=lambda authority: setattr(authority, "on_order", hang_up))
    attempt = attempt_after_failure(agent, NAME)
    assert attempt["failures"] == 0 and attempt["retryAt"] - attempt["startedAt"] < 120


@pytest.mark.slow
def test_a_slow_order_costs_minutes_and_a_repeated_validation_shows_its_error(site):
    def stall(document):
        if document.get("identifier", {}).get("value") == "retried.example.org":
            document["status"] = "pending"
            for challenge in document["challenges"]:
                challenge |= {"status": "processing", "error": json.loads(problem(400, "connection")[2])}
            return True
        if "finalize" in document and document["status"] == "valid":
            document["status"] = "processing"
            return True
        return False

    agent, _ = site(NAME, "retried.example.org", prepare=lambda authority: setattr(authority, "on_poll", stall))
    attempt = attempt_after_failure(agent, NAME, 300)
    assert attempt["failures"] == 0 and attempt["retryAt"] - attempt["startedAt"] < 900
    says(agent, "is still pending: connection: the test says so")


@pytest.mark.slow
def test_a_return_to_the_earlier_directory_needs_no_order(site):
    agent, authority = site(NAME)
    first = served(agent, authority)
    text = Path(agent.directory, "afloat.yaml").read_text()
    agent.write(text.replace(f":{FRONT}/dir", f":{PEBBLE}/dir"))
    assert agent.afloat("reload").returncode == 0
    wait_until(lambda: served(agent, authority) != first, 60, "the other directory's certificate", every=0.2)
    agent.write(text)
    assert agent.afloat("reload").returncode == 0
    wait_until(lambda: served(agent, authority) == first, 30, "the first certificate", every=0.2)
    assert authority.ordered() == [NAME]

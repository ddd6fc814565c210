"""Listeners of a site: forwarding to the other site, the health path, and bare domains."""

import ssl
from pathlib import Path

import pytest

from lab import pki, wait_until
from lab.sites import HEALTH, SiteLab

MARK = "afloat-forwarded-by"
AUTHORITY = pki.authority()
TLS = ssl.create_default_context(cadata=AUTHORITY.certificate_pem.decode())


def give_certificate(site, *names):
    AUTHORITY.issue(*names).write(Path(site.agent.directory, "www.pem"))
    AUTHORITY.write_certificate(Path(site.agent.directory, "ca.pem"))


def secure(**options):
    return {"bind": ["*:80", "*:443"], "tls": {"certificates": ["www.pem"], **options}}


@pytest.fixture(scope="module")
def standing():
    routes = [{"match": {"path_prefix": "/shop"}, "rewrite": {"prefix": {"from": "/shop", "to": "/shop/v2"}}, "pool": "app",
               "headers": {"request": {"add": {"X-Route": "shop"}}, "response": {"add": {"X-Route": "shop"}}}},
              {"match": {"path": "/local"}, "respond": {"body": "answered here"}}]
    listeners = {"web": {**secure(redirect="no"), "routes": routes}, "raw": {"bind": ["*:7000"], "mode": "tcp", "pool": "app"},
                 "inner": {"bind": ["*:81"], "pool": "app", "forwarded": {"trust": ["203.0.113.0/24"]}}}
    names = {"www": {"forward": {"tls": {"ca": "ca.pem"}}, "bare": ["example.com", "example.org"]}, "always": {"requires": ["balancer"]}}
    with SiteLab(names=names, changes={"listeners": listeners}) as made:
        for site in made.sites:
            give_certificate(site, "www.example.com", "example.com")
        yield made.start()


@pytest.fixture
def lab(standing):
    return standing.start()


@pytest.fixture
def failed(standing):
    """Berlin's application is down, and berlin forwards."""
    standing.helsinki.application.start()
    standing.berlin.application.stop()
    standing.wait_for("helsinki")
    wait_until(lambda: standing.berlin.fetch().site == "helsinki", 10, "forwarding")
    return standing


def test_a_fit_site_serves_its_clients_even_when_it_is_not_active(lab):
    for site in lab.sites:
        page = site.fetch()
        assert page.site == site.name and MARK not in page.seen["headers"]


def test_a_request_is_forwarded_as_it_came(failed):
    body = "x" * 300_000
    seen = failed.berlin.fetch("/a%20b?c=d", headers={"Cookie": "e=f"}, body=body).seen
    assert (seen["site"], seen["method"], seen["path"], seen["body"]) == ("helsinki", "POST", "/a%20b?c=d", body)
    assert (seen["headers"]["host"], seen["headers"]["cookie"], seen["headers"][MARK]) == ("www.example.com", "e=f", "berlin")
    assert "app@helsinki" in failed.berlin.agent.afloat("pools").stdout
    assert failed.berlin.fetch("/local").text == "answered here"


def test_the_clients_address_survives_where_the_other_site_is_trusted(failed):
    assert failed.berlin.fetch().seen["headers"]["x-forwarded-for"] == failed.berlin.address
    assert failed.berlin.fetch(port=81).seen["headers"]["x-forwarded-for"] == f"{failed.client.address}, {failed.berlin.address}"


def test_a_route_is_applied_once(failed):
    page = failed.berlin.fetch("/shop/cart")
    assert (page.site, page.seen["path"], page.seen["headers"]["x-route"]) == ("helsinki", "/shop/v2/cart", "shop")
    assert page.headers["x-route"] == "shop"


def test_tls_is_forwarded_over_tls(failed):
    seen = failed.berlin.fetch(port=443, tls=TLS).seen
    assert (seen["site"], seen["headers"]["x-forwarded-proto"]) == ("helsinki", "https")


def test_mode_tcp_is_forwarded_untouched(failed):
    seen = failed.berlin.fetch(port=7000).seen
    assert seen["site"] == "helsinki" and set(seen["headers"]) == {"host", "accept-encoding"}


def test_a_forwarded_request_is_not_forwarded_again(failed):
    assert failed.berlin.fetch(headers={MARK: "helsinki"}).status == 503


def test_the_health_path_tells_of_each_name_and_of_all(failed):
    assert [failed.berlin.health(name) for name in ("www", "always", "")] == [503, 200, 503]
    assert [failed.helsinki.health(name) for name in ("www", "always", "")] == [200, 200, 200]
    assert failed.berlin.health(port=443, tls=TLS) == failed.berlin.health(port=81) == 503
    assert failed.berlin.fetch(f"{HEALTH}/www?probe=1", name=failed.berlin.address).status == 503
    assert failed.helsinki.health("absent") != 200


def test_nothing_loops_when_both_applications_are_down(failed):
    failed.helsinki.application.stop()
    # At first each site may still take the other for fit.
    for _ in range(10):
        for site in failed.sites:
            assert site.fetch(timeout=10).status in (502, 503)
            assert "Timeout" not in (page := site.fetch(port=7000, timeout=10)).text and page.status == 0
    wait_until(lambda: [site.fetch().status for site in failed.sites] == [503, 503], 10, "503 at both sites")
    assert len(failed.berlin.agent.host.run("ss", "-Htn", "state", "established", "sport = :7000").stdout.splitlines()) < 5
    failed.berlin.application.start()
    wait_until(lambda: [site.fetch().site for site in failed.sites] == ["berlin", "berlin"], 10, "forwarding the other way")


def test_bare_domains_redirect_with_path_and_query(lab):
    for site in lab.sites:
        for name in ("example.com", "EXAMPLE.org"):
            page = site.fetch("/shop/a%20b?c=d", name=name)
            assert page.status in (301, 308) and page.headers["location"] == "http://www.example.com/shop/a%20b?c=d"
        assert site.fetch("/?q", name="example.com", port=443, tls=TLS).headers["location"] == "https://www.example.com/?q"
        assert site.fetch(name="other.example.com").site == site.name
        assert site.fetch(f"{HEALTH}/www", name="example.com").status == 200


def test_a_wrong_certificate_stops_forwarding_and_the_health_path_is_not_redirected(sites):
    lab = sites(names={"www": {"forward": {"tls": {"ca": "ca.pem"}}}}, changes={"listeners": {"web": secure()}})
    give_certificate(lab.berlin, "www.example.com")
    give_certificate(lab.helsinki, "other.example.com")
    lab.start(exempt=[lab.helsinki])
    assert lab.berlin.fetch().headers["location"] == "https://www.example.com/" and lab.berlin.health() == 200
    lab.berlin.application.stop()
    lab.wait_for("helsinki")
    assert lab.berlin.fetch(port=443, tls=TLS, timeout=10).status in (502, 503)
    for _ in range(6):
        lab.berlin.fetch(port=443, tls=TLS, timeout=10)
    wait_until(lambda: "forwarding to site helsinki fails" in lab.berlin.agent.afloat("status").stdout, 5, "the warning", 0.1)
    give_certificate(lab.helsinki, "www.example.com")
    lab.helsinki.reload()
    wait_until(lambda: lab.berlin.fetch(port=443, tls=TLS).site == "helsinki", 20, "forwarding over TLS", 0.1)


def test_forward_no_turns_it_off(sites):
    lab = sites(names={"www": {"forward": "no"}}).start()
    lab.berlin.application.stop()
    lab.wait_for("helsinki")
    assert lab.berlin.fetch().status == 503 and "app@helsinki" not in lab.berlin.agent.afloat("pools").stdout


def test_a_site_is_emptied_by_a_file_without_a_failed_request(sites, tmp_path):
    serving = tmp_path / "serving"
    serving.touch()
    lab = sites()
    lab.berlin.changes = {"dns": {"names": {"www": {"requires": [{"pool": "app"}, {"file": str(serving)}]}}}}
    lab.start()
    seen = []
    for change, site in ((serving.unlink, "helsinki"), (serving.touch, "berlin")):
        change()
        wait_until(lambda site=site: seen.append(lab.berlin.fetch().site) or seen[-1] == site, 15, f"pages of {site}", 0.002)
    assert None not in seen


def test_a_forwarded_request_for_another_host_is_not_misdirected_over_http2(lab):
    def status(*fields):
        return lab.client.run("curl", "-sk", "--http2", "-o", "/dev/null", "-w", "%{http_code}", "-H", "Host: api.example.com", *fields,
                              "--resolve", f"www.example.com:443:{lab.helsinki.address}", "https://www.example.com/").stdout

    assert (status(), status("-H", f"{MARK}: berlin")) == ("200", "200")


def test_each_name_of_a_pool_is_forwarded_with_its_own_certificate(sites):
    raw = {"bind": ["*:7000"], "mode": "tcp", "pool": "app", "tls": {"certificates": ["www.pem"], "ports": [7000]}}
    lab = sites(names={name: {"forward": {"tls": {"ca": "ca.pem"}}} for name in ("plain", "www", "shop")},
                changes={"listeners": {"web": secure(redirect="no"), "raw": raw}})
    for site in lab.sites:
        give_certificate(site, "www.example.com", "shop.example.com")
    lab.start().berlin.application.stop()
    wait_until(lambda: lab.berlin.fetch(name="plain.example.com").site == "helsinki", 15, "forwarding without a certificate", 0.1)
    give_certificate(lab.helsinki, "shop.example.com")
    lab.helsinki.reload()
    for port in (443, 7000):
        assert lab.berlin.fetch(name="shop.example.com", port=port, tls=TLS).site == "helsinki"

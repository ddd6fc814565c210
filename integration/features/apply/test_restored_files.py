"""A member whose configuration directory comes from a backup does not pass for healthy."""

import os

import pytest

from lab import pki, wait_until
from lab.zone import ask, refused, succeeded


@pytest.mark.slow
def test_outdated_files_are_reported_but_edits_and_renewals_are_not(members):
    def problems():
        return [one["message"] for one in ask(cluster["n1"], "status")["conditions"] if one["code"] == "host_problem"]

    def write(member, *names):
        files = {name: pki.self_signed("example.org").pem if name.endswith(".pem") else next(pages) for name in names}
        for name, content in files.items():
            pki.replace(cluster.file(member, name), content, 0o600)
        return files

    cluster, pages = members(count=2), iter([b"first", b"second", b"third"])
    listener = '  safe: {bind: ["*:443"], pool: app, tls: {certificates: certs}, error_pages: {503: 503.html}}\n'
    text = cluster.text.replace("pools:", listener + "pools:")
    backup = write("n1", "503.html", "certs/a.pem", "certs/b.pem")
    succeeded(cluster.apply(text, "--watch", "0"))
    applied = write("n1", "503.html", "certs/a.pem")
    succeeded(cluster.apply(text, "--watch", "0"))
    write("n1", "503.html")
    cluster["n2"].stop()
    for name, content in backup.items():
        cluster.file("n2", name).write_bytes(content)
    write("n2", "certs/b.pem")
    cluster["n2"].start()
    wait_until(problems, 60, "the condition", every=0.2)
    (message,) = problems()
    assert "files on n2 differ" in message and "503.html, certs/a.pem" in message and "b.pem" not in message
    cluster.file("n2", "certs/a.pem").unlink()
    succeeded(cluster.apply(text, "--watch", "0"))
    assert not problems() and cluster.file("n2", "certs/a.pem").read_bytes() == applied["certs/a.pem"]


@pytest.mark.slow
def test_a_start_with_an_earlier_configuration_is_reported(members):
    cluster = members(count=2)
    text = cluster.text + "balancer: {stop_timeout: 7s}\n"
    succeeded(cluster.apply(text, "--watch", "0"))
    cluster["n2"].stop()
    cluster["n2"].write(cluster.text)
    cluster["n2"].start()
    wait_until(lambda: "DEGRADED: n2 runs a configuration file that differs" in cluster["n1"].afloat("status").stdout, 30, "the condition")
    succeeded(cluster["n1"].afloat("apply", "--watch", "0"))
    cluster.wait_until_calm()
    assert cluster.have(text)


def test_an_outdated_compressed_copy_is_not_sent(members):
    cluster = members(count=1)
    root = cluster.file("n1", "www")
    for name in ("a.js", "a.js.gz"):
        pki.replace(root / name, name.encode(), 0o644)
    text = cluster.text.replace("pool: app}", f"compress: yes, routes: [{{static: {{root: {root}}}}}]}}")
    succeeded(cluster.apply(text, "--check"))
    os.utime(root / "a.js.gz", (1, 1))
    assert "would serve them: www/a.js.gz" in refused(cluster.apply(text))

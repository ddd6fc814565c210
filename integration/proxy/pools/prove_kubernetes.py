"""The pool that `afloat init` writes for Kubernetes, in front of two real API servers from conda-forge."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest
import yaml

from lab import executables, wait_until
from support.proxy.tls_site import Site

PROGRAMS = Path("/var/cache/afloat-lab/kubernetes/bin")
CURL = ("curl", "-sk", "--noproxy", "*", "-H", "Authorization: Bearer admin-token")

pytestmark = pytest.mark.skipif(not shutil.which("micromamba"), reason="Kubernetes comes from conda-forge, which needs micromamba")


def install() -> None:
    if not (PROGRAMS / "kube-apiserver").exists():
        subprocess.run(["micromamba", "create", "--yes", "--quiet", "--override-channels", "-c", "conda-forge",
                        "--prefix", PROGRAMS.parent, "kubernetes-server", "etcd"], check=True)


def start_api(site: Site, port: int) -> subprocess.Popen[bytes]:
    folder, address = site.folder, site.backend.address
    server: subprocess.Popen[bytes] = site.backend.start(
        str(PROGRAMS / "kube-apiserver"), "--etcd-servers=http://127.0.0.1:2379", f"--secure-port={port}",
        f"--advertise-address={address}", f"--cert-dir={folder}/{port}", f"--token-auth-file={folder}/tokens",
        "--authorization-mode=RBAC", "--endpoint-reconciler-type=none",
        f"--service-account-key-file={folder}/account.key", f"--service-account-signing-key-file={folder}/account.key",
        "--service-account-issuer=https://api.example", "--service-cluster-ip-range=198.51.100.0/24", log=f"api-{port}.log")
    return server


def file_of_init(site: Site) -> str:
    """Without the cluster, and with the second server on the first one's host."""
    file, address = site.folder / "first.yaml", site.backend.address
    site.lan.nodes[0].run("unshare", "--uts", "bash", "-ec", f"hostname n1; {executables()}/afloat init --vip 192.0.2.100 --tcp --app 6443 "
                          f"--servers {address} --config {file} --socket {site.folder}/socket", check=False)
    written = yaml.load(file.read_text(), yaml.BaseLoader)
    written["pools"]["app"]["servers"]["s2"] = f"{address}:6444"
    written["listeners"]["web"]["timeouts"]["drain"] = "2s"
    return str(yaml.dump({key: written[key] for key in ("listeners", "pools")})).replace("'no'", "no")


def test_writes_survive_a_restart_and_a_drain_ends_watches() -> None:
    install()
    with Site() as site:
        url, client = f"https://{site.address}:6443/api/v1/namespaces/default/configmaps", site.lan.client
        (site.folder / "tokens").write_text("admin-token,admin,admin,system:masters\n")
        subprocess.run(["openssl", "genrsa", "-out", site.folder / "account.key", "2048"], check=True, capture_output=True)
        site.backend.start(str(PROGRAMS / "etcd"), f"--data-dir={site.folder}/etcd", "--unsafe-no-fsync",
                           "--listen-client-urls=http://127.0.0.1:2379", "--advertise-client-urls=http://127.0.0.1:2379",
                           log="etcd.log")
        first, _ = start_api(site, 6443), start_api(site, 6444)
        site.start(file_of_init(site))
        statuses: list[str] = []

        def are(*states: str) -> bool:
            return list(site.agent.server_states().values()) == list(states)

        def write_and_see(*states: str) -> bool:
            body = json.dumps({"metadata": {"generateName": "write-"}})
            done = client.run(*CURL, "-m", "20", "-o", "/dev/null", "-w", "%{http_code}", "--json", body, url, check=False)
            statuses.append(done.stdout)
            return are(*states)

        wait_until(lambda: are("up", "up"), 180, "two ready servers", every=0.5)
        # A dying process still accepts connections, and no balancer can repeat such a write.
        first.kill()
        first.wait(30)
        wait_until(lambda: write_and_see("down", "up"), 60, "the failure", every=0.1)
        start_api(site, 6443)
        wait_until(lambda: write_and_see("up", "up"), 180, "the return", every=0.1)
        print(f"{statuses.count('201')} of {len(statuses)} writes succeeded")
        assert set(statuses) == {"201"}

        watches = [client.start(*CURL, f"{url}?watch=1", stdout=subprocess.DEVNULL) for _ in range(4)]
        wait_until(lambda: [one["connections"] for one in site.agent.query("pools")[0]["servers"]] == [2, 2], 30,
                   "the watches", every=0.2)
        site.agent.afloat("server", "app/s1", "drain")
        wait_until(lambda: [watch.poll() is None for watch in watches].count(True) == 2, 30, "the end of two watches", every=0.2)

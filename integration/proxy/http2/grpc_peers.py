"""Runs grpc_server.py and grpc_client.py on hosts of the lab. They are processes, because gRPC's threads open their own sockets."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

from lab import Host, wait_until

SERVER, CLIENT = (str(Path(__file__).with_name(f"grpc_{side}.py")) for side in ("server", "client"))


class GrpcServer:
    def __init__(self, host: Host, port: int) -> None:
        self.address = f"{host.address}:{port}"
        self.log = Path(host.directory, f"grpc-{port}.log")
        self.log.write_text("")
        self.process = host.start(sys.executable, SERVER, self.address, log=self.log.name)
        wait_until(lambda: self.count("ready"), 20, "a gRPC server")

    def count(self, word: str) -> int:
        return self.log.read_text().split().count(word)

    def stop(self) -> None:
        self.process.terminate()
        assert self.process.wait(20) == 0


def call(host: Host, *arguments: str) -> Any:
    return json.loads(host.run(sys.executable, CLIENT, *arguments).stdout)


class SteadyClient:
    """It calls from its creation until `finish`."""

    def __init__(self, host: Host, *arguments: str) -> None:
        self.process = host.start(sys.executable, CLIENT, *arguments, "--steady", stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        assert self.process.stdout.readline() == "ready\n"

    def finish(self) -> Any:
        """How often each outcome occurred."""
        output, _ = self.process.communicate(timeout=30)
        assert self.process.returncode == 0, "the client failed: see its standard error"
        return json.loads(output)

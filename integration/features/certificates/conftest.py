"""The fixture that starts a site."""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from features.certificates.certificate_site import Site


@pytest.fixture
def start(stage: Any) -> Iterator[Callable[[str], Site]]:
    sites: list[Site] = []

    def make(text: str) -> Site:
        sites.append(Site(stage.lan(nodes=1, backends=0), text))
        return sites[-1]

    yield make
    for site in sites:
        site.agent.stop()
        print(Path(site.agent.log).read_text(encoding="utf-8")[-4000:])

"""The authority of the ACME tests."""

from collections.abc import Callable, Iterator
from typing import Any

import pytest

from support.acme_authority import Authority


@pytest.fixture
def authority_on(stage: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[..., Authority]]:
    """Starts an authority on a LAN."""
    # Agents inherit the environment, and a proxy of this machine is not on the lab's LAN.
    monkeypatch.setenv("no_proxy", "*")
    made: list[Authority] = []

    def start(lan: Any, **options: Any) -> Authority:
        made.append(Authority(lan, **options))
        return made[-1]

    yield start
    for one in made:
        one.close()

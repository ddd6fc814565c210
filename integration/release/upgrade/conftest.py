"""A lab with the files of a sample."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack

import pytest

from release.upgrade.sample_lab import SampleLab


@pytest.fixture
def restored(request: pytest.FixtureRequest) -> Iterator[Callable[[str], SampleLab]]:
    """Takes a commit. No agent runs yet."""
    with ExitStack() as stack:
        def restore(commit: str) -> SampleLab:
            lab = stack.enter_context(SampleLab(commit))
            request.node.clusters = [lab]
            lab.restore()
            return lab

        yield restore

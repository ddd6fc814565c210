"""Clusters whose members accept `afloat apply`."""

from collections.abc import Callable
from typing import Any

import pytest

from features.apply.members import Members


@pytest.fixture
def members(stage: Any) -> Callable[..., Members]:
    return lambda **options: Members(stage, **options)

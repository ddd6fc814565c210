"""The findings of `afloat doctor --json`, by area and by member."""

import json
from typing import Any


class Report:
    """What a doctor printed as JSON."""

    def __init__(self, status: int, output: str, errors: str = "") -> None:
        assert output, f"the doctor printed nothing: {errors}"
        self.status = status
        self.told = json.loads(output)

    def of(self, area: str, *levels: str) -> list[str]:
        """Messages and remedies of an area, of these levels (all where none is named)."""
        return [f"{one['level']}: {one['message']} / {one.get('remedy') or ''}" for one in self.told["findings"]
                if one["area"] == area and (not levels or one["level"] in levels)]

    def about(self, area: str, name: str) -> list[str]:
        """Findings of an area whose message begins with a name."""
        return [one for one in self.of(area) if one.split(": ", 1)[1].startswith(f"{name}:")]

    def member(self, name: str) -> Any:
        return next(one for one in self.told["members"] if one["name"] == name)

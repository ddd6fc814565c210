#!/usr/bin/python3
"""A JSON Schema of afloat.yaml for editors, out of the tables of the configuration's reference page.

    schema.py < docs/reference/configuration.md > packaging/afloat.schema.json

It rejects unknown keys, and unknown words where a table lists all choices. Most keys have several forms (one value, a list or a map),
so it checks no types; `afloat check` does.
"""

import json
import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

Schema = dict[str, Any]
TABLE = re.compile(r"^\| key(?: under `(.+?)`)? \|.*\n.*\n((?:\|.*\n)+)", re.MULTILINE)
# A placeholder, such as `file:PATH`, has capitals.
WORD = re.compile(r"`([a-z0-9][a-z0-9_. -]*)`|(yes|no)")


@dataclass(frozen=True)
class Row:
    meaning: str
    default: str
    values: str

    @property
    def description(self) -> str:
        default = "" if self.default == "–" else f"\nDefault: {self.default}"
        return re.sub(r"\[([^]]+)\]\([^)]+\)|`", r"\1", f"{self.meaning}{default}\nValues: {self.values}")

    @property
    def words(self) -> list[str]:
        matches = (WORD.fullmatch(item) for item in self.values.split(", "))
        return [match[1] or match[2] for match in matches if match]

    @property
    def lists_all_words(self) -> bool:
        """`yes` and `no` have other spellings, and a word with a space has a short form."""
        words = self.words
        return len(words) == len(self.values.split(", ")) and not any(word in {"yes", "no"} or " " in word for word in words)


def read_rows(page: str) -> Iterator[tuple[tuple[str, ...], Row]]:
    for prefix, table in TABLE.findall(page):
        for line in table.splitlines():
            key, meaning, default, values, _ = (cell.strip() for cell in line.strip("|").split("|"))
            yield tuple(f"{prefix}.{key.strip('`')}".lstrip(".").split(".")), Row(meaning, default, values)


def reference(path: tuple[str, ...]) -> Schema:
    return {"$ref": "#" + "".join("/additionalProperties" if key == "NAME" else f"/properties/{key}" for key in path)}


def describe(path: tuple[str, ...], rows: dict[tuple[str, ...], Row]) -> Schema:
    def keys_under(parent: tuple[str, ...]) -> list[str]:
        return list(dict.fromkeys(other[len(parent)] for other in rows if other[: len(parent)] == parent and other != parent))

    schema: Schema = {}
    keys = keys_under(path)
    is_closed = False
    if row := rows.get(path):
        schema["description"] = row.description
        if alias := re.search(r"keys of `(.+?)`", row.values):
            schema["allOf"] = [reference(tuple(alias[1].split(".")))]
        # Beside NAME, a key such as `servers.role` may also be the name of a server.
        is_closed = row.lists_all_words and "NAME" not in keys_under(path[:-1])
        if row.words:
            schema["anyOf"] = [{"enum": row.words}, {"not": {"type": "string"}} if is_closed else {}]
    if named := [key for key in keys if key != "NAME"]:
        schema["properties"] = {key: describe((*path, key), rows) for key in named}
    if keys:
        schema["additionalProperties"] = describe((*path, "NAME"), rows) if "NAME" in keys else False
    # The tables describe a list by the keys or words of its entries.
    if path and (is_closed or (keys and "NAME" not in keys)):
        schema["items"] = reference(path)
    return schema


def main() -> None:
    head = {
        "$schema": "http://json-schema.org/draft-07/schema#",
        "$comment": "`make reference` generates this file from docs/reference/configuration.md.",
        "title": "Afloat's configuration",
    }
    print(json.dumps(head | describe((), dict(read_rows(sys.stdin.read()))), indent=1))


if __name__ == "__main__":
    main()

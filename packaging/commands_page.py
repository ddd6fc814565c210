#!/usr/bin/python3
"""The reference page of all commands, out of their own help.

    afloat --experimental-dump-help | commands_page.py > docs/reference/commands.md
"""

import json
import re
import sys
import textwrap
from collections import Counter
from collections.abc import Iterable, Iterator
from itertools import groupby

from manual import Command, shown, subcommands

WIDTH = 132
STATUS = "Exit status: "
HEAD = """# Commands

<!-- `make reference` generates this page from the commands' help. -->

This page has the same text as `afloat help` and the manual pages, such as `man afloat-drain`.

## Completion in the shell

The packages install completions for bash, zsh and fish. `afloat --generate-completion-script bash` prints such a script.

The Tab key also completes the names of nodes, VIPs, services, pools and servers. It asks only the local agent, at `--socket` or
`AFLOAT_SOCKET` if you set one. It offers no names if you may not use that socket, or if the agent takes longer than a second.

## Exit statuses

Unless its section says otherwise, a command exits with 0 on success, 1 on failure, and 2 for wrong usage."""


def escaped(text: str) -> str:
    """Help has code in backticks, and no other markup."""
    return re.sub(r"(`[^`]*`)|([\\*<\[$])", lambda match: match[1] or "\\" + match[2], text)


def filled(text: str) -> str:
    return textwrap.fill(text, WIDTH, break_long_words=False, break_on_hyphens=False)


def table(head: tuple[str, str], rows: Iterable[tuple[str, str]]) -> str:
    lines = ["| " + " | ".join(cell.replace("|", "\\|") for cell in row) + " |" for row in (head, *rows)]
    return "\n".join([lines[0], "|---|---|", *lines[1:]])


def link(name: str) -> str:
    return f"[{name.removeprefix('afloat ')}](#{name.replace(' ', '-')})"


def walk(command: Command, name: str) -> Iterator[tuple[str, Command]]:
    for one in subcommands(command):
        inner = f"{name} {one['commandName']}"
        yield inner, one
        yield from walk(one, inner)


def spelling(argument: Command) -> str:
    value = f"<{argument['valueName']}>"
    if argument["kind"] == "positional":
        return value + (" ..." if argument["isRepeating"] else "")
    names = ", ".join(("--" if name["kind"] == "long" else "-") + name["name"] for name in argument["names"])
    return names + (f" {value}" if argument["kind"] == "option" else "")


def row(argument: Command) -> tuple[str, str]:
    text = escaped(argument["abstract"])
    if argument.get("allValues"):
        text += " Values: " + ", ".join(f"`{value}`" for value in argument["allValues"]) + "."
    if argument.get("defaultValue"):
        text += f" Default: `{argument['defaultValue']}`."
    return f"`{spelling(argument)}`", text


def synopsis(name: str, command: Command, common: set[tuple[str, str]]) -> str:
    """Names the required options and the common ones. The section's table has the others."""
    options = [one for one in shown(command) if one["kind"] != "positional" and one["valueName"] not in {"help", "version"}]
    named = [one for one in options if not one["isOptional"] or row(one) in common]
    positional = [one for one in shown(command) if one["kind"] == "positional"]
    parts = [name, "[<command>]" if subcommands(command) else "", "[options]" if len(options) > len(named) else ""]
    parts += [f"[{spelling(one)}]" if one["isOptional"] else spelling(one) for one in named + positional]
    return " ".join(filter(None, parts))


def discussion(text: str, shared: list[str]) -> Iterator[str]:
    """Paragraphs are filled. Tables and examples keep their lines."""
    for paragraph in re.split(rf"\n\n+|\n(?={STATUS})", text.strip("\n")):
        for is_literal, group in groupby(paragraph.splitlines(), lambda line: "  " in line or line.startswith("Example")):
            lines = "\n".join(group)
            if is_literal:
                yield f"```text\n{lines}\n```"
            elif lines in shared:
                yield "The command has the [shared exit statuses](#exit-statuses)."
            else:
                yield filled(escaped(lines))


def blocks(afloat: Command) -> Iterator[str]:
    commands = dict(walk(afloat, "afloat"))
    texts = {name: one.get("discussion", "") for name, one in commands.items()}
    statuses = Counter(line for text in texts.values() for line in text.splitlines() if line.startswith(STATUS))
    shared = [line for line, count in statuses.items() if count > 1]
    uses = Counter(row(argument) for one in commands.values() for argument in shown(one))
    common = [one for one, count in uses.items() if 2 * count > len(commands)]

    yield HEAD
    for line in shared:
        yield filled("These commands share one set of statuses: " + ", ".join(link(name) for name in texts if line in texts[name]) + ".")
        yield table(("status", "meaning"), re.findall(r"(\d+) (.+?)(?:[;,] (?=\d)|\.$)", escaped(line)))
    yield "## Common options"
    yield "Every command accepts `--help` and `--version`. A command accepts the other options below if its synopsis names them."
    yield table(("option", "meaning"), common)
    yield "## All commands"
    yield table(("command", "purpose"), ((link(name), escaped(one["abstract"])) for name, one in commands.items()))
    for name, one in commands.items():
        yield f"{'#' * len(name.split())} {name}"
        yield filled(escaped(one["abstract"]))
        yield f"```text\n{synopsis(name, one, set(common))}\n```"
        yield from discussion(texts[name], shared)
        if own := [row(argument) for argument in shown(one) if row(argument) not in common]:
            yield table(("argument", "meaning"), own)


if __name__ == "__main__":
    print("\n\n".join(blocks(json.load(sys.stdin)["command"])))

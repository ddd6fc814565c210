"""A page of the manual as a list of steps: the commands in its blocks and sentences, and its other blocks.

A test names a step by a *key*: the step's whole text, or a part that no other step of that kind has.
"""

import re
import textwrap
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from enum import Enum
from pathlib import Path

PARTS = re.compile(r"^ *```(?P<language>[^\n]*)\n(?P<block>.*?)^ *```$|^#+ (?P<heading>[^\n]*)|`(?P<span>[^`]+)`", re.DOTALL | re.MULTILINE)
PROMPT = re.compile(r"^([\w-]*)# (.*)\n((?:(?![\w-]*# ).*\n)*)", re.MULTILINE)
# A block that starts with such a comment is one script.
PLACE = re.compile(r"# on (.+)\n")
# Code in a sentence is a command if it starts like this.
COMMAND = re.compile(r"(\(umask|afloat|ansible-playbook|apt|curl|dnf|docker|journalctl|ssh|systemctl) ")


class Kind(Enum):
    COMMAND = "command"
    # A block that is no list of commands: YAML, a script or a sample of output.
    BLOCK = "block"
    # Other code in a sentence, such as a setting. A test may use it, but need not.
    PHRASE = "phrase"


class PageError(AssertionError):
    """The page and its test do not agree."""


@dataclass(frozen=True)
class Step:
    kind: Kind
    text: str
    line: int
    section: str
    # The machine in the prompt of a `console` block, and the output below the command.
    prompt: str = ""
    output: str = ""
    is_in_sentence: bool = False
    # The machines that a script's first line names, such as "every node".
    runs_on: str = ""

    @property
    def written(self) -> str:
        return f"{self.prompt}# {self.text}" if self.prompt else self.text


def _steps_of_block(language: str, block: str, line: int, section: str) -> Iterator[Step]:
    if language == "console" and PROMPT.match(block):
        for found in PROMPT.finditer(block):
            yield Step(Kind.COMMAND, found[2], line + block.count("\n", 0, found.start()), section, found[1], found[3])
    elif language == "sh" and (place := PLACE.match(block)):
        yield Step(Kind.COMMAND, block[place.end() :].rstrip(), line + 1, section, runs_on=place[1])
    elif language == "sh" and not block.startswith("#!"):
        for found in re.finditer(r"^[^#\n](?:\\\n|.)*", block, re.MULTILINE):
            yield Step(Kind.COMMAND, re.sub(r" +# .*", "", found[0]), line + block.count("\n", 0, found.start()), section)
    else:
        yield Step(Kind.BLOCK, block, line, section)


def _steps(text: str) -> Iterator[Step]:
    section = ""
    for part in PARTS.finditer(text):
        line = text.count("\n", 0, part.start()) + 1
        if part["heading"]:
            section = part["heading"]
        elif part["span"]:
            code = " ".join(part["span"].split())
            yield Step(Kind.COMMAND if COMMAND.match(code) else Kind.PHRASE, code, line, section, is_in_sentence=True)
        else:
            yield from _steps_of_block(part["language"], textwrap.dedent(part["block"]), line + 1, section)


class Page:
    def __init__(self, path: Path) -> None:
        self.name = path.name
        steps = list(_steps(path.read_text()))
        in_blocks = {step.text for step in steps if not step.is_in_sentence}
        self.steps = [step for step in steps if not (step.is_in_sentence and step.text in in_blocks)]

    def find(self, key: str, kinds: Collection[Kind]) -> Step:
        """The step with this key. Of a step that the page repeats, it returns the first."""
        steps = [step for step in self.steps if step.kind in kinds]
        found = [step for step in steps if key in (step.written, step.text)] or [step for step in steps if key in step.written]
        if not found:
            raise PageError(f"{self.name} has no step with `{key}`")
        if len({step.written for step in found}) > 1:
            raise PageError(f"{self.name} has `{key}` in lines {[step.line for step in found]}: give a longer key")
        return found[0]

    def commands_under(self, heading: str) -> list[Step]:
        """The commands in the blocks of a section."""
        found = [step for step in self.steps if step.section == heading and step.kind is Kind.COMMAND and not step.is_in_sentence]
        if not found:
            raise PageError(f"{self.name} has no block of commands under the heading '{heading}'")
        return found


def shows(shown: str, line: str) -> bool:
    """Whether a line of a page stands for this printed line. An ellipsis stands for any text, and spaces for any number of them."""
    pattern = ".*".join(" +".join(map(re.escape, re.split(" +", part))) for part in re.split(r"…|\.\.\.", shown.strip()))
    return re.fullmatch(pattern, line.strip()) is not None


def missing_lines(shown: str, printed: str) -> list[str]:
    """The lines of a page's output that were not printed in that order. A command may print more than its page shows."""
    missing, rest = [], printed.splitlines()
    for line in shown.splitlines():
        if line.strip() in ("…", "..."):
            continue
        place = next((index for index, candidate in enumerate(rest) if shows(line, candidate)), None)
        if place is None:
            missing.append(line)
        else:
            rest = rest[place + 1 :]
    return missing

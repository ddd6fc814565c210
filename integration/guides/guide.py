"""Carries out the steps of a page on lab machines, and compares their output with the page's."""

import re
import time
from collections.abc import Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor

from guides import editing
from guides.accounts import KINDS
from guides.page import Page, PageError, Step, missing_lines, shows
from lab import Machine

FILE = "/etc/afloat/afloat.yaml"
COMMAND_TIMEOUT = 180
# A shutdown may end the command that started it: ssh then exits with 255, and a shell dies of SIGHUP, SIGKILL or SIGTERM.
ENDED_BY_SHUTDOWN = (0, 255, -1, -9, -15, 129, 137, 143)


def shell(machine: Machine, command: str, status: Collection[int] = (0,), stdin: str = "", place: str = "set-up") -> str:
    """Runs a command line in root's home directory, and returns all that it prints."""
    began = time.monotonic()
    script = f"exec 2>&1; cd /root; {command}"
    done = machine.run("bash", "-eo", "pipefail", "-c", script, check=False, timeout=COMMAND_TIMEOUT, stdin=stdin)
    print(f"[{place}, {time.monotonic() - began:.1f} s] {machine.name}# {command}\n{done.stdout}", end="", flush=True)
    if done.returncode not in status:
        raise PageError(f"{place}: `{command}` on {machine.name} exits with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stdout


def configure(machine: Machine, under: str, entry: str) -> None:
    """Puts an entry into the machine's configuration. `under` is a path such as `vips.web`, or empty for a whole section."""
    file = machine.path(FILE)
    file.write_text(editing.put(file.read_text(), under.split(".") if under else [], entry))


class Guide:
    def __init__(self, page: Page, machines: Mapping[str, Machine]) -> None:
        self.page, self.machines = page, machines
        # The lab's words for names and addresses of the page.
        self.instead: dict[str, str] = {}
        # The machines for the first lines of scripts, such as `# on every node`.
        self.places: dict[str, Sequence[Machine]] = {}
        # The starts of shown lines that depend on the host.
        self.optional_lines: tuple[str, ...] = ()
        # Wrong output stops no later step, so one run shows all of it.
        self.wrong_output: list[str] = []
        self._printed: list[str] = []
        # Each command gets a new shell, which repeats the earlier assignments of its machine.
        self._variables: dict[str, str] = {}

    def follow(self, heading: str, on: Machine | None = None) -> str:
        """Runs the blocks of a section. `on` is the machine for the commands without a prompt."""
        return "".join(self._run(step, on) for step in self.page.commands_under(heading))

    def run(self, key: str, on: Machine | None = None, *, status: Collection[int] = (0,), stdin: str = "", adding: str = "") -> str:
        """Runs one command, and returns its output. `adding` has arguments that the page leaves to the reader."""
        return self._run(self.page.find(key, KINDS["run"]), on, status, stdin, adding)

    def paste(self, key: str, on: Machine, without: Sequence[str] = ()) -> None:
        """Pastes a block of YAML into the machine's configuration, or makes it the configuration of a machine that has none."""
        file, fragment = on.path(FILE), self.block(key)
        file.write_text(editing.paste(file.read_text(), fragment, without) if file.exists() else fragment)

    def set(self, key: str, on: Machine, under: str = "") -> None:
        """Puts a setting from a sentence into the machine's configuration."""
        configure(on, under, self.phrase(key))

    def block(self, key: str) -> str:
        return self._adapted(self.page.find(key, KINDS["block"]).text)

    def phrase(self, key: str) -> str:
        return self._adapted(self.page.find(key, KINDS["phrase"]).text)

    def compare(self, shown: str, printed: str, place: str = "") -> None:
        self.wrong_output += [f"{place or self.page.name}: `{line}` is not in:\n{printed}" for line in missing_lines(shown, printed)
                              if not line.startswith(self.optional_lines)]

    def _adapted(self, text: str) -> str:
        for word, replacement in self.instead.items():
            text = re.sub(rf"(?<![\w.-]){re.escape(word)}(?![\w-])", replacement, text)
        return text

    def _run(self, step: Step, on: Machine | None, status: Collection[int] = (0,), stdin: str = "", adding: str = "") -> str:
        if on is None and step.runs_on in self.places:
            with ThreadPoolExecutor() as pool:
                return "".join(pool.map(lambda one: self._run(step, one, status, stdin, adding), self.places[step.runs_on]))
        place, command = f"{self.page.name}:{step.line}", self._adapted(step.text)
        machine = self.machines.get(self._adapted(step.prompt), on)
        if machine is None:
            raise PageError(f"{place}: the test has no machine for `{step.written}`")
        # A command with an ellipsis is one that the reader pastes from earlier output.
        if "…" in command:
            pasted = [line for line in self._printed if shows(command, line)]
            if not pasted:
                raise PageError(f"{place}: no command has printed `{command}`")
            command = pasted[-1]
        variables = self._variables.get(machine.name, "")
        if re.fullmatch(r"\w+=\S+", command):
            self._variables[machine.name] = f"{variables}{command}; "
        printed = shell(machine, f"{variables if '$' in command else ''}{command} {adding}".strip(), status, stdin, place)
        self._printed += printed.splitlines()
        self.compare(self._adapted(step.output), printed, place)
        return printed

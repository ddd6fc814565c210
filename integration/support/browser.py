"""Debian's headless Chromium on a host of the lab, driven by W3C WebDriver. It can reach nothing outside the lab."""

import base64
import contextlib
import functools
import http.client
import json
import os
from pathlib import Path
from typing import Any

from lab.agent import wait_until
from lab.dashboard import URL
from lab.lan import Host
from support import ROOT
from support.python_tools import environment

DRIVER = ("127.0.0.1", 9515)
SCREENSHOTS = Path(ROOT, ".build", "results", "dashboard")
LAPTOP, PHONE = (1366, 768), (360, 640)
TAB, ENTER, ESCAPE, DOWN = "\ue004", "\ue007", "\ue00c", "\ue015"
# Chromium's sandbox does not run as root.
OPTIONS = ["--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--hide-scrollbars", "--no-proxy-server",
           "--disable-background-networking", "--disable-component-update"]


@functools.cache
def _axe() -> str:
    """The source of axe-core, from a package that carries it. Its dependency Playwright is not needed."""
    python = environment("axe", ROOT / "integration/agent/dashboard/requirements.txt", "--no-deps")
    return next(python.parent.parent.rglob("axe.min.js")).read_text()


class Browser:
    """It ends with the lab, and can reach only the address `reaches`. `name` resolves to that address, with any certificate.

    `hosts` maps further HOST:PORT to ADDRESS:PORT in the lab. Their certificates are checked against the host's `.pki/nssdb`.
    """

    def __init__(self, host: Host, reaches: str = "127.0.0.1", name: str | None = None, hosts: dict[str, str] | None = None) -> None:
        self.host = host
        # Chromium breaks off its requests when an address appears, as a new host's link-local one does after two seconds.
        wait_until(lambda: not host.run("ip", "-6", "address", "show", "tentative").stdout, 20, "settled addresses", every=0.1)
        variables = {"PATH": os.environ["PATH"], "HOME": host.directory, "TMPDIR": host.directory}
        host.start("chromedriver", f"--port={DRIVER[1]}", log="chromedriver.log", env=variables)
        wait_until(lambda: "successfully" in Path(host.directory, "chromedriver.log").read_text(), 60, "the start of chromedriver")
        rules = "".join(f"MAP {asked} {reached}, " for asked, reached in (hosts or {}).items()) + f"MAP * ~NOTFOUND, EXCLUDE {reaches}"
        options = list(OPTIONS)
        if name:
            rules = f"MAP {name} {reaches}, {rules}"
            options.append("--ignore-certificate-errors")
        options.append(f"--host-resolver-rules={rules}")
        wanted = {"goog:chromeOptions": {"args": options}, "goog:loggingPrefs": {"browser": "SEVERE"}, "timeouts": {"script": 100_000}}
        self._session = ""
        self._session = "/session/" + self._call("session", capabilities={"alwaysMatch": wanted})["sessionId"]

    def _call(self, command: str, **body: Any) -> Any:
        with contextlib.closing(http.client.HTTPConnection(*DRIVER)) as connection:
            connection.sock = self.host.connect(*DRIVER, timeout=120)
            connection.request("POST", f"{self._session}/{command}", json.dumps(body))
            answer = connection.getresponse()
            value = json.load(answer)["value"]
        assert answer.status == 200, f"{command} {str(body)[:200]}: {value['message']}"
        return value

    def _devtools(self, method: str, **parameters: Any) -> Any:
        return self._call("goog/cdp/execute", cmd=method, params=parameters)

    def value(self, expression: str, *arguments: Any) -> Any:
        return self._call("execute/sync", script=f"return {expression}", args=arguments)

    def open(self) -> None:
        """Opens the dashboard of the host's agent, signed out."""
        self.value("location.protocol === 'http:' && (sessionStorage.clear(), localStorage.clear())")
        self.emulate()
        self.visit(URL)

    def visit(self, url: str) -> None:
        self._call("url", url=url)

    def emulate(self, size: tuple[int, int] = LAPTOP, scheme: str = "light") -> None:
        self._devtools("Emulation.setDeviceMetricsOverride", width=size[0], height=size[1], deviceScaleFactor=1, mobile=size == PHONE)
        self._devtools("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def text(self, selector: str) -> str:
        return " ".join(self.value("document.querySelector(arguments[0])?.innerText ?? ''", selector).split())

    def wait_for(self, selector: str, words: str) -> None:
        try:
            wait_until(lambda: words in self.text(selector), 40, f'"{words}" in {selector}', every=0.2)
        except AssertionError as error:
            raise AssertionError(f"{error}: {self.text(selector)} {self._call('se/log', type='browser')}") from None

    def _element(self, selector: str) -> str:
        (element,) = self._call("element", using="css selector", value=selector).values()
        return f"element/{element}"

    def click(self, selector: str) -> None:
        """Aims at a point, and misses without an error if the page's layout shifts meanwhile."""
        self._call(f"{self._element(selector)}/click")

    def type_into(self, selector: str, keys: str) -> None:
        """Focuses the element wherever it is, and presses the keys."""
        self._call(f"{self._element(selector)}/value", text=keys)

    def press(self, keys: str) -> None:
        strokes = [{"type": kind, "value": key} for key in keys for kind in ("keyDown", "keyUp")]
        self._call("actions", actions=[{"type": "key", "id": "keyboard", "actions": strokes}])

    def focused(self) -> str:
        return str(self.value("document.activeElement.ariaLabel ?? document.activeElement.innerText"))

    def tab_to(self, name: str) -> None:
        for _ in range(60):
            if self.focused() == name:
                return
            self.press(TAB)
        raise AssertionError(f"Tab does not reach {name}")

    def script_errors(self) -> list[str]:
        """Exceptions and breaches of the content security policy since the last call."""
        return [line["message"] for line in self._call("se/log", type="browser") if line["source"] != "network"]

    def screenshot(self, name: str, whole: bool = False) -> None:
        area = {"clip": {**self._devtools("Page.getLayoutMetrics")["cssContentSize"], "scale": 1}, "captureBeyondViewport": True}
        picture = self._devtools("Page.captureScreenshot", **(area if whole else {}))
        SCREENSHOTS.mkdir(parents=True, exist_ok=True)
        (SCREENSHOTS / f"{name}.png").write_bytes(base64.b64decode(picture["data"]))

    def inspect(self, name: str, size: tuple[int, int] = LAPTOP, scheme: str = "light") -> None:
        """Keeps a screenshot. The page must fit the screen's width, and axe must find nothing."""
        self.emulate(size, scheme)
        self.screenshot(name, whole=not self.text("dialog[open]"))
        assert self.value("document.documentElement.scrollWidth") <= size[0]
        if not self.value("'axe' in window"):
            self._devtools("Runtime.evaluate", expression=_axe())
        options = {"preload": False, "resultTypes": ["violations"], "rules": {"target-size": {"enabled": True}}}
        broken = self.value("axe.run(arguments[0]).then((result) => result.violations)", options)
        assert not broken, [(rule["id"], node["html"], node["failureSummary"]) for rule in broken for node in rule["nodes"]]
        self.emulate()

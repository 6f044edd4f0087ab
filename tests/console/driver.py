"""Starts a lab with its console, and operates the console in headless Chromium."""

import contextlib
import re
from collections import deque
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlsplit

from playwright.sync_api import Browser, Locator, Page, expect, sync_playwright

from tests.live.cli import Cli

TIMEOUT_MS = 120_000
"""Beside other labs on two cores, opening a view has taken 40 s."""

NO_BACKGROUND_TRAFFIC = (
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-domain-reliability",
    "--disable-sync",
    "--no-pings",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
)

LOG_MOUSE = """
for (const type of ["mousedown", "mouseup", "click"]) {
  const log = (event) => console.debug(type, event.detail, event.target.textContent.slice(0, 40));
  addEventListener(type, log, true);
}
"""
INPUT_LINES_MAX = 20
"""A failed test shows the latest mouse events and sent messages, which tell how far a click got."""

expect.set_options(timeout=TIMEOUT_MS)


@contextlib.contextmanager
def chromium() -> Iterator[Browser]:
    """Start the Chromium on PATH. It can resolve no host name."""
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(
            executable_path=Path(__file__).with_name("isolated_chromium.py"),
            args=NO_BACKGROUND_TRAFFIC,
        )
        try:
            yield browser
        finally:
            browser.close()


class ConsoleLab(Cli):
    url = ""
    """The console's address with the full token."""

    def call(self, *args: str) -> tuple[int, str, str]:
        """Use another thread, because Playwright's event loop occupies this one."""
        with ThreadPoolExecutor(1) as pool:
            return pool.submit(super().call, *args).result()

    @property
    def read_only_url(self) -> str:
        return f"{self.url.partition('?')[0]}?token={self.data('token', '--read-only')['token']}"


@contextlib.contextmanager
def running_lab(
    folder: Path, topology: str, *options: str, has_console: bool = True
) -> Iterator[ConsoleLab]:
    """Run `hvlab up --console`. Afterwards, check that the console logged no exception."""
    lab = ConsoleLab(folder, topology)
    try:
        options += ("--console",) * has_console
        lab.started = started = lab.data("up", str(lab.topology), *options, apart=True)
        if not has_console:
            yield lab
            return
        lab.url = started["console"]
        try:
            yield lab
        finally:
            log = Path(started["state_dir"], "logs/console.log").read_text()
            print(log)
        assert "Traceback" not in log
    finally:
        lab.data("down", "--all", "--yes", apart=True)


def label(text: str) -> re.Pattern[str]:
    """Match a label, with or without its menu number and its trailing dots."""
    return re.compile(rf"^(\d+ - )?{re.escape(text)}(\.\.\.)?$".replace("/", r"\/"))


class Console:
    """One tab. Everything is found by role and label, and operated with the mouse."""

    def __init__(self, page: Page) -> None:
        self.page = page
        self.centre = page.get_by_role("main")
        self.actions = page.get_by_role("complementary", name="Actions")
        self.migrations = page.get_by_role("region", name="Live migrations", exact=True)
        self.title = self.centre.get_by_role("heading", level=1)
        self.dialog = page.get_by_role("dialog").last

    def item(self, name: str) -> Locator:
        return self.page.get_by_role("treeitem", name=name, exact=True)

    def select(self, *names: str) -> None:
        """Expand the tree along these labels, and click the last."""
        for name in names[:-1]:
            if self.item(name).get_attribute("aria-expanded") == "false":
                self.item(name).locator(".hv-twisty").click()
        self.item(names[-1]).click()
        expect(self.item(names[-1])).to_have_attribute("aria-selected", "true")

    def row(self, name: str) -> Locator:
        """Return the row of the centre pane whose first cell is `name`."""
        first = self.page.locator("td:first-child").get_by_text(name, exact=True)
        return self.centre.get_by_role("row").filter(has=first)

    def entry(self, text: str) -> Locator:
        return self.page.get_by_role("menuitem", name=label(text))

    def menu(self, target: Locator, *labels: str) -> None:
        """Right-click `target`, then click through these entries."""
        target.click(button="right", position={"x": 70, "y": 12})
        for text in labels:
            self.entry(text).click()

    def action(self, first: str, *labels: str) -> None:
        """Click an entry of the Actions pane, then through its submenu."""
        self.actions.get_by_role("button", name=label(first)).first.click()
        for text in labels:
            self.entry(text).click()

    def press(self, text: str) -> None:
        self.dialog.get_by_role("button", name=text, exact=True).click()

    def double_click(self, text: str) -> None:
        """Double-click a button that adds a row. The row is there before the second click."""
        button = self.dialog.get_by_role("button", name=text, exact=True)
        rows = self.dialog.locator(".hv-list-row:not(.hv-muted)")
        before = rows.count()
        button.click()
        expect(rows).to_have_count(before + 1)
        button.hover()
        self.page.mouse.down(click_count=2)
        self.page.mouse.up(click_count=2)

    def finish(self, text: str = "OK") -> None:
        """Press a button of the dialog, and wait until that has closed it."""
        self.press(text)
        expect(self.page.get_by_role("dialog")).to_have_text([])  # a failure shows the refusal

    def next(self, *steps: str) -> None:
        """Press Next in a wizard once for each of these pages, and wait for the page."""
        for step in steps:
            self.press("Next")
            expect(self.dialog.get_by_role("heading", name=step, exact=True)).to_be_visible()

    def tick(self, name: str) -> None:
        self.dialog.get_by_role("checkbox", name=name, exact=True).click()

    def choose(self, field: str, option: str) -> None:
        self.dialog.locator(".q-select", has_text=field).click()
        self.page.get_by_role("option", name=option).click()


@contextlib.contextmanager
def open_console(
    browser: Browser, url: str, *, width: int = 1280, dark: bool = False
) -> Iterator[Console]:
    """Open a tab. Afterwards, check that no script failed and that no other host was asked."""
    context = browser.new_context(
        viewport={"width": width, "height": 800 if width < 1600 else 1080},
        color_scheme="dark" if dark else "light",
        # A dialog grows into place. If a button moves between press and release, it gets no click.
        reduced_motion="reduce",
    )
    context.add_init_script(LOG_MOUSE)
    latest_input: deque[str] = deque(maxlen=INPUT_LINES_MAX)
    errors: list[str] = []
    requests: list[str] = []
    try:
        context.set_default_timeout(TIMEOUT_MS)
        context.on("request", lambda request: requests.append(request.url))
        page = context.new_page()
        page.on("websocket", lambda socket: requests.append(socket.url))
        page.on("pageerror", lambda error: errors.append(str(error)))
        page.on("websocket", lambda socket: socket.on("framesent", latest_input.append))
        page.on("console", lambda line: line.type == "debug" and latest_input.append(line.text))
        # This includes requests that the content security policy has blocked.
        page.on("console", lambda line: line.type == "error" and errors.append(line.text))
        page.goto(url)
        page.wait_for_function("window.did_handshake")
        yield Console(page)
    finally:
        context.close()
        print(*latest_input, *errors, sep="\n")
    assert errors == []
    assert {urlsplit(request).netloc for request in requests} == {urlsplit(url).netloc}

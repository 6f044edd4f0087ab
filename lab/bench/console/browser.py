"""Starts a console and drives it in headless Chromium."""

import asyncio
import contextlib
import importlib.util
import os
import shutil
import sys
from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from lab.common.errors import LabError
from lab.process.home import Home, LabRecord
from protocol.io import timeouts
from protocol.io.packages import child_environment

if TYPE_CHECKING:
    from playwright.async_api import Browser, Page

BROWSERS = ("chromium", "chromium-browser", "google-chrome")
OFFLINE = ("--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")
TIMEOUT_S = 60.0
POLL_INTERVAL_MS = 10
HAS_TEXT = """([selector, ...texts]) => [...document.querySelectorAll(selector)].some(
    (element) => texts.every((text) => element.textContent.includes(text)))"""
PAINTED = "() => new Promise((done) => requestAnimationFrame(() => setTimeout(done)))"
CLICK_TREE_ENTRY = """(label) => [...document.querySelectorAll("[role=treeitem]")]
    .find((entry) => entry.ariaLabel === label).click()"""


def find_chromium() -> str | None:
    return next(filter(None, map(shutil.which, BROWSERS)), None)


def missing_requirement() -> str:
    """Return what must be installed to drive a browser, or an empty string."""
    if importlib.util.find_spec("playwright") is None:
        return "it needs Playwright: pip install playwright"
    return "" if find_chromium() else "it needs Chromium on PATH: install the package chromium"


@contextlib.asynccontextmanager
async def chromium() -> AsyncIterator["Browser"]:
    from playwright.async_api import async_playwright  # optional

    async with async_playwright() as playwright:
        browser = await playwright.chromium.launch(executable_path=find_chromium(), args=OFFLINE)
        try:
            yield browser
        finally:
            await browser.close()


@dataclass(frozen=True, slots=True)
class Tab:
    """A blank tab with an empty cache, and the address of a console that nobody has opened."""

    page: "Page"
    url: str

    async def open(self) -> None:
        await self.page.goto(self.url, wait_until="commit")

    async def select(self, label: str) -> None:
        """Click an entry of the console tree."""
        await self.page.evaluate(CLICK_TREE_ENTRY, label)

    async def shows(self, selector: str, *texts: str) -> None:
        """Wait until an element that contains all `texts` has been painted."""
        await self.page.wait_for_function(
            HAS_TEXT, arg=[selector, *texts], polling=POLL_INTERVAL_MS
        )
        await self.page.evaluate(PAINTED)

    async def wait_connected(self) -> None:
        await self.page.wait_for_function("() => window.did_handshake", polling=POLL_INTERVAL_MS)


@contextlib.asynccontextmanager
async def console_tab(browser: "Browser", lab: LabRecord) -> AsyncIterator[Tab]:
    """Run `hvlab console` for the lab, and yield a tab for it."""
    environment = child_environment({**os.environ, "HVLAB_HOME": str(Home.containing(lab).root)})
    for name in ("HVLAB_API", "HVLAB_TOKEN", "HVLAB_CLUSTER"):  # those of the user's own lab
        environment.pop(name, None)
    command = ("-m", "lab", "console", "--name", lab.name, "--port", "0", "--no-browser")
    process = await asyncio.create_subprocess_exec(
        sys.executable, *command, env=environment, stdout=asyncio.subprocess.PIPE
    )
    try:
        assert process.stdout is not None
        async with timeouts.timeout(TIMEOUT_S):
            url = (await process.stdout.readline()).decode().strip()
        if not url:
            raise LabError("the console did not start: see its message above")
        async with await browser.new_context(viewport={"width": 1280, "height": 900}) as context:
            context.set_default_timeout(TIMEOUT_S * 1000)
            yield Tab(await context.new_page(), url)
    finally:
        with contextlib.suppress(ProcessLookupError):
            process.terminate()
        await process.communicate()

"""The `Session` implementation for a terminal or a pipe."""

import asyncio
import contextlib
import copy
import json
import os
import shutil
import signal
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

import rich.console

from cli.errors import BadContainerImage, Interrupted, NoLinuxImage, UsageError
from cli.io.client import Client
from cli.session import CommonOptions, Renderables, UpdateView
from protocol.io import export_folder, timeouts
from protocol.io.text_file import read_input_line, read_text_file

FILE_BYTES_MAX = 4 * 2**20
if TYPE_CHECKING:
    from protocol.links import Traffic

FindTraffic = Callable[[str, str], "Traffic"]
"""Returns a network's counters, given the URL of its lab's API and its name. Blocks."""

POLL_INTERVAL_S = 0.1
FIRST_POLL_INTERVAL_S = 0.02
BACKOFF_SHARE = 0.05
"""Most waits are short. So polls begin fast, and back off to this share of the time so far."""


@contextlib.contextmanager
def interruptible_read() -> Iterator[None]:
    """Let Ctrl-C interrupt a blocking read at once.

    The event loop would see the signal only afterwards.
    """
    previous_handler = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        yield
    except KeyboardInterrupt:
        raise Interrupted("stopped") from None
    finally:
        signal.signal(signal.SIGINT, previous_handler)


def _read_stdin() -> str:
    try:
        return read_input_line(sys.stdin)
    except OSError as exc:
        raise UsageError(f"cannot read standard input: {exc.strerror}") from exc


class CtrlCCounter:
    """Counts Ctrl-C presses and wakes a sleeping session."""

    def __init__(self) -> None:
        self.count = 0
        self.woken = asyncio.Event()

    def press(self) -> None:
        self.count += 1
        self.woken.set()


class LiveSession:
    """A session with one API client and consoles for stdout and stderr."""

    def __init__(
        self,
        api: Client,
        options: CommonOptions,
        out: rich.console.Console,
        stderr: rich.console.Console,
        *,
        look_every_s: float = POLL_INTERVAL_S,
        find_traffic: FindTraffic | None = None,
        find_not_applied: Callable[[str], list[str]] | None = None,
        find_folder: Callable[[str], Path | None] = lambda url: None,
    ) -> None:
        self._find_folder = find_folder
        self._find_traffic = find_traffic
        self._find_not_applied = find_not_applied
        self.api, self.options, self.out, self.stderr = api, options, out, stderr
        self.poll_interval_s = look_every_s
        self._began_s = self.now()
        self._presses: CtrlCCounter | None = None

    def for_cluster(self, cluster: str) -> "LiveSession":
        other = copy.copy(self)
        other.api = self.api.for_cluster(cluster)
        return other

    def show(self, data: Any, people: Callable[[], Renderables]) -> None:
        if self.options.as_json:
            # Bypass rich, which would wrap the JSON at the terminal's width.
            self.out.file.write(json.dumps(data) + "\n")
            self.out.file.flush()
            return
        for part in people():
            self.out.print(part, soft_wrap=isinstance(part, str))

    def live_view(self) -> contextlib.AbstractContextManager[UpdateView]:
        from cli.io.live_view import live_view  # rarely needed

        return live_view(self.out, self.options.as_json)

    def now(self) -> float:
        return time.monotonic()

    def wall_time(self) -> float:
        return time.time()

    async def sleep(self, seconds: float | None = None) -> None:
        if seconds is None:
            backoff_s = max(FIRST_POLL_INTERVAL_S, BACKOFF_SHARE * (self.now() - self._began_s))
            seconds = min(backoff_s, self.poll_interval_s)
        if self._presses is None:
            await asyncio.sleep(seconds)
            return
        with contextlib.suppress(TimeoutError):
            async with timeouts.timeout(seconds):
                await self._presses.woken.wait()
        self._presses.woken.clear()

    def read(self, file: str) -> str:
        return read_text_file(Path(file), FILE_BYTES_MAX)

    def find_manifest(self, folder: str) -> str:
        return str(export_folder.find_manifest(Path(folder)))

    def write(self, file: str, text: str, append: bool) -> None:
        with Path(file).open("a" if append else "w") as opened:
            opened.write(text)

    async def read_traffic(self, network: str) -> "Traffic":
        from protocol.links import NO_LOCAL_LAB  # deferred: rarely needed

        if self._find_traffic is None:
            return NO_LOCAL_LAB
        return await asyncio.to_thread(self._find_traffic, self.api.url, network)

    async def read_not_applied(self) -> list[str]:
        return [] if self._find_not_applied is None else self._find_not_applied(self.api.url)

    def lab_free_bytes(self) -> int | None:
        folder = self._find_folder(self.api.url)
        return None if folder is None else shutil.disk_usage(folder).free

    async def require_linux_image(self) -> None:
        from linux_image.io.cache import require_image  # deferred: rarely needed
        from linux_image.recipe import ImageError

        if self._has_own_lab:
            try:
                require_image()  # not in a thread, so that Ctrl-C ends it
            except ImageError as error:
                raise NoLinuxImage(error.message) from None

    def pack_files(self, files: dict[str, str]) -> dict[str, Any]:
        from protocol.client.errors import Refused  # deferred: rarely needed
        from protocol.client.io.program_files import pack_files

        try:
            return pack_files(files)
        except Refused as error:
            raise UsageError(str(error)) from None

    def convert_container_image(self, path: Path) -> str:
        from protocol.client.errors import Refused  # deferred: rarely needed
        from protocol.client.io.container_images import convert_image
        from protocol.client.io.site import Site, find_console

        container = None if self._has_own_lab else find_console(self.api.url)
        try:
            return convert_image(str(path), Site(container=container or ""))
        except Refused as error:
            raise BadContainerImage(str(error)) from None

    @property
    def _has_own_lab(self) -> bool:
        is_named = bool(self.options.lab)
        return self.options.api is None and (is_named or not os.environ.get("HVLAB_API"))

    async def ask(self, question: str) -> str | None:
        answer = ""
        with interruptible_read():
            try:
                self.out.print(question, end=" ", soft_wrap=True)
                answer = _read_stdin()
            finally:
                if not (answer and sys.stdin.isatty()):  # a terminal has already echoed it
                    self.out.print(answer.strip(), soft_wrap=True)
        return answer or None

    @contextlib.contextmanager
    def interrupts(self) -> Iterator[CtrlCCounter]:
        presses = self._presses = CtrlCCounter()
        loop = asyncio.get_running_loop()
        previous_handler = signal.getsignal(signal.SIGINT)
        loop.add_signal_handler(signal.SIGINT, presses.press)
        try:
            yield presses
        finally:
            self._presses = None
            loop.remove_signal_handler(signal.SIGINT)
            signal.signal(signal.SIGINT, previous_handler)

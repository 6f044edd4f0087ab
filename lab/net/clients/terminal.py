"""Connects this process's standard input and output to a VM's serial console."""

import asyncio
import contextlib
import os
import select
import signal
import sys
import termios
import threading
import tty
from collections.abc import Iterator
from pathlib import Path

from cli.errors import CliError, RequestRefused
from cli.io.client import Client as Api
from lab.net.clients.serial_console import SerialConsole
from lab.net.clients.ssh import check_reachable, is_off
from lab.process.home import LabRecord, find_record
from protocol.api.vms import Vm

ESCAPE = b"\x1d"
"""Ctrl-], as in telnet and virsh."""

QUIET_S = 2.0
"""After piped input has ended, the session ends when the guest has been silent for this long."""

CHECK_INTERVAL_S = 0.5
STDIN = 0


class TerminalSession:
    """One run of `hvlab vm console`. Only the guest's output goes to standard output."""

    def __init__(self, record: LabRecord | Path, api: Api, row: Vm) -> None:
        self._record, self._api, self._name = record, api, str(row["name"])
        folder = record if isinstance(record, Path) else record.state_dir
        self._console = SerialConsole(folder, row["address"])
        self._is_interactive = os.isatty(STDIN)
        self._loop = asyncio.get_running_loop()
        self._done = asyncio.Event()
        self._node = self._last_node = ""
        self._has_input_ended = False
        self._active_at = self._loop.time()

    async def run(self) -> None:
        for number in (signal.SIGTERM, signal.SIGHUP):  # so that the terminal is restored
            self._loop.add_signal_handler(number, self._done.set)
        with _raw_terminal() if self._is_interactive else contextlib.nullcontext():
            # A thread, because standard input may be a file, which cannot be polled.
            threading.Thread(target=self._read_input, daemon=True).start()
            following = self._loop.create_task(self._console.follow(self._show, self._on_node))
            try:
                while not (following.done() or self._done.is_set() or await self._is_over()):
                    with contextlib.suppress(TimeoutError):
                        await asyncio.wait_for(self._done.wait(), CHECK_INTERVAL_S)
            finally:
                following.cancel()
                with contextlib.suppress(asyncio.CancelledError, BrokenPipeError):
                    await following
        if self._is_interactive:
            sys.stderr.write("\n")

    async def _is_over(self) -> bool:
        is_quiet = self._has_input_ended and self._loop.time() > self._active_at + QUIET_S
        if self._node:
            return is_quiet
        if isinstance(self._record, LabRecord):
            lab = find_record(self._record.state_dir)
            if lab is None or not lab.is_running():
                self._note(f"Lab {self._record.name} has stopped.")
                return True
        try:
            row = await self._api.vm(self._name)
        except RequestRefused as error:
            self._note(str(error))
            return True
        except CliError:  # no coordinator answers, but the guest may come back all the same
            return is_quiet
        if is_off(row):
            self._note(f"{self._name} is {row['state']}.")
        return is_off(row) or (is_quiet and row["state"] == "Failed")

    def _read_input(self) -> None:
        with contextlib.suppress(RuntimeError):  # the loop has ended
            with contextlib.suppress(OSError):
                while data := _read_stdin():
                    self._loop.call_soon_threadsafe(self._on_input, data)
            self._loop.call_soon_threadsafe(self._on_input, b"")

    def _on_input(self, data: bytes) -> None:
        self._has_input_ended, self._active_at = not data, self._loop.time()
        if self._is_interactive and ESCAPE in data:
            data = data.partition(ESCAPE)[0]
            self._done.set()
        self._console.send(data)

    def _show(self, data: bytes) -> None:
        self._active_at = self._loop.time()
        sys.stdout.buffer.write(data)
        sys.stdout.buffer.flush()

    def _on_node(self, node: str) -> None:
        self._node, self._active_at = node, self._loop.time()
        if not node or node == self._last_node:
            return
        if self._last_node:
            self._note(f"{self._name} now runs on {node}.")
        elif self._is_interactive:
            self._note(f"Connected to {self._name} on {node}. Ctrl-] disconnects.")
        self._last_node = node

    def _note(self, text: str) -> None:
        sys.stderr.write(f"\r\n[{text}]\r\n" if self._is_interactive else f"[{text}]\n")
        sys.stderr.flush()


def _read_stdin() -> bytes:
    select.select([STDIN], [], [])  # another program may have left it non-blocking
    return os.read(STDIN, 4096)


@contextlib.contextmanager
def _raw_terminal() -> Iterator[None]:
    """Pass every key to the guest, including Ctrl-C."""
    before = termios.tcgetattr(STDIN)
    tty.setraw(STDIN, termios.TCSANOW)
    try:
        yield
    finally:
        with contextlib.suppress(termios.error):  # the terminal has hung up
            termios.tcsetattr(STDIN, termios.TCSADRAIN, before)


async def attach_terminal(record: LabRecord | Path, url: str, vm: str, cluster: str = "") -> None:
    """Run a console session until the user leaves or the VM is turned off. Raises LabError.

    In a container, `record` is the VM switch's folder.
    """
    api = Api(url, timeout_s=5.0).for_cluster(cluster)
    row = await api.vm(vm)
    check_reachable(row)
    await TerminalSession(record, api, row).run()

"""A named client: a machine on the network of a lab's Linux guests, which runs your programs."""

import asyncio
import contextlib
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Sequence
from typing import IO, ClassVar, Self

from hvlab._shared import ClientEntry, Command, Site, child_environment, client_command, in_thread
from hvlab.errors import Refused, is_expected
from hvlab.io.command_words import split_command
from hvlab.remoting import CommandFailed, CommandResult, CommandTimedOut

__tracebackhide__ = is_expected

HOLDER = (sys.executable, "-m", "lab.commands.client_holder")
STOP_TIMEOUT_S = 5.0

Program = str | Sequence[str | os.PathLike[str]]


class NamedClient:
    """A machine that `Lab.add_client` has added. As a context manager, it ends with the block.

    ```python
    async with await lab.add_client("app") as app:
        await app.run("curl -s http://web01/")
    ```
    """

    def __init__(self, name: str, site: Site, on_end: Callable[["NamedClient"], None]) -> None:
        self.name = name
        self.address = ""
        """Its IP address, as the guests see it."""

        self._site = site
        self._on_end = on_end
        # Only a process without threads can enter the namespaces of a rootless lab.
        env = {**(site.env or child_environment()), "OPENBLAS_NUM_THREADS": "1"}
        self._holder = Command(HOLDER, env)
        self._entry: ClientEntry | None = None

    def __repr__(self) -> str:
        return f"<client {self.name} at {self.address}>"

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_details: object) -> None:
        await self.end()

    def _start(self, api: str, image: str, *, is_this_process: bool = False) -> None:
        """Blocks."""
        place = "BESIDE_LAB" if is_this_process else "NEW_NAMESPACE"
        site = self._site
        reply = self._holder.ask(site.name, site.container, api, self.name, image, place)
        self.address = reply["address"]
        self._entry = ClientEntry(**reply["entry"])

    def command(self, program: Program) -> list[str]:
        """Return the command line that runs a program as this client, as for `subprocess.Popen`.

        ```python
        monitor = subprocess.Popen(app.command("redis-cli -h db1 monitor"))
        ```
        """
        given = split_command(program) if isinstance(program, str) else program
        words = [os.fsdecode(word) for word in given]
        if not words:
            raise ValueError(f"invalid command {program!r}: expected a program's name")
        if self._entry is None or self._holder.start().child.poll() is not None:
            raise Refused(f"client {self.name} has ended: add it again")
        return client_command(self._entry, words)

    async def run(
        self, program: Program, *, input: str = "", check: bool = True, within_s: float = 180.0
    ) -> CommandResult:
        """Run a program as this client, in the test's folder, and return its output.

        A `str` is split into words. No shell runs it, so pipes, redirections and variables are
        refused. With `check`, an exit code other than 0 raises `CommandFailed`. After `within_s`,
        the program is stopped with `CommandTimedOut`, which has its output.

        ```python
        assert (await app.run("redis-cli -h db1 ping")).stdout.strip() == "PONG"
        ```
        """
        result, is_timed_out = await _run(self.command(program), input, within_s)
        if is_timed_out:
            raise CommandTimedOut(f"{program!r} of client {self.name}", within_s, result)
        if check and result.exit_code:
            raise CommandFailed(result)
        return result

    async def end(self) -> None:
        """End the client, with its programs and the faults of its link. It may have ended already.

        ```python
        await app.end()
        ```
        """
        await in_thread(self._end)

    def _end(self) -> None:
        self._entry = None
        self._holder.end()
        self._on_end(self)


class LabClients:
    """The named clients of one lab."""

    name_of_this_process: ClassVar[str] = ""
    """Under `--hvlab-client`, this process is a client of each lab that it starts."""

    def __init__(self) -> None:
        self.all: list[NamedClient] = []
        self.shared: set[NamedClient] = set()
        """Those that outlast a test: this process, and those of fixtures with a wider scope."""

        self.has_this_process = False

    def add(self, name: str, site: Site, api: str, image: str = "") -> NamedClient:
        """Blocks."""
        return self._add(NamedClient(name, site, self._forget), api, image)

    def add_this_process(self, site: Site, api: str) -> None:
        """Blocks."""
        client = NamedClient(self.name_of_this_process, site, self._forget)
        self.shared.add(self._add(client, api, "", is_this_process=True))
        self.has_this_process = True

    def _add(
        self, client: NamedClient, api: str, image: str, *, is_this_process: bool = False
    ) -> NamedClient:
        self.all.append(client)  # first, so that it ends with its test if the call is cancelled
        try:
            client._start(api, image, is_this_process=is_this_process)
        except BaseException:
            client._end()
            raise
        return client

    def _forget(self, client: NamedClient) -> None:
        self.all = [other for other in self.all if other is not client]
        self.shared.discard(client)

    def end_test(self) -> None:
        for client in self.all:
            if client not in self.shared:
                client._end()

    def end(self) -> None:
        self.shared.clear()
        self.has_this_process = False
        self.end_test()


async def _run(argv: Sequence[str], text: str, within_s: float) -> tuple[CommandResult, bool]:
    """Return the result, and whether the program was stopped after `within_s`.

    The output goes to files, because a daemon that the program leaves would keep a pipe open.
    """
    with contextlib.ExitStack() as opened:
        stdin, stdout, stderr = (opened.enter_context(tempfile.TemporaryFile()) for _ in range(3))
        stdin.write(text.encode())
        stdin.seek(0)
        process = subprocess.Popen(  # noqa: ASYNC220
            argv, stdin=stdin, stdout=stdout, stderr=stderr, start_new_session=True
        )
        is_timed_out = False
        try:
            await asyncio.wait_for(in_thread(process.wait), within_s)
        except TimeoutError:
            is_timed_out = True
        finally:
            if process.returncode is None:
                await in_thread(lambda: _stop(process))
        code = process.returncode
        exit_code = code if code >= 0 else 128 - code
        result = CommandResult(stdout=_read(stdout), stderr=_read(stderr), exit_code=exit_code)
        return result, is_timed_out


def _stop(process: "subprocess.Popen[bytes]") -> None:
    """Begin with SIGTERM, which `docker run` passes on to its container."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGTERM)
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(STOP_TIMEOUT_S)
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


def _read(file: IO[bytes]) -> str:
    file.seek(0)
    return file.read().decode(errors="replace")

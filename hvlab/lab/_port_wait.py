"""Waits until a port of a Linux VM listens, or until it is clear that it will not."""

import asyncio
import contextlib
import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any
from urllib.parse import quote

from hvlab._plugin.progress import Wait
from hvlab._shared import PROGRAM_EXITED, EventId, advise
from hvlab.errors import Failed, LabError, NotSeen, Unreachable, is_expected
from hvlab.io.api import Api
from hvlab.remoting import CommandResult

__tracebackhide__ = is_expected

POLL_INTERVAL_S = 0.1
RETRY_INTERVAL_S = 1.0
LINE_LENGTH_MAX = 200

_OWN_EXIT = re.compile(r"hvlab: the program exited with status \d+\n\Z")

Row = Mapping[str, Any]


def find_exit(earlier: Sequence[Row], later: Sequence[Row]) -> str | None:
    """Return the first exit of the program among the events since the wait began.

    A boot that was ready before does not count: a test that ends it waits for the next one.
    """
    endings = [event for event in later if event["id"] != EventId.GUEST_READY]
    if earlier and earlier[-1]["id"] == EventId.GUEST_READY:
        endings = endings[1:]
    return next((event["text"] for event in endings if event.get("cause") == PROGRAM_EXITED), None)


class PortWait:
    """One call of `Lab.wait_for_port`. `port` is a key of the VM's `ports`.

    What the API says may be seconds old. So `probe` then asks the guest whether it listens now,
    and `is_up_to_date` whether it has caught up with the heals and the time that it has missed.
    """

    def __init__(
        self,
        api: Api,
        vm: Row,
        port: str,
        *,
        probe: Callable[[], Awaitable[bool]],
        is_up_to_date: Callable[[], Awaitable[bool]],
        run_command: Callable[[], Awaitable[CommandResult]] | None,
        read_last_lines: Callable[[], Awaitable[str]],
    ) -> None:
        self._api = api
        self._vm = vm
        self._name: str = vm["name"]
        self._port = port
        self._probe = probe
        self._has_answered = False
        self._is_up_to_date = is_up_to_date
        self._is_behind = False
        self._run_command = run_command
        self._read_last_lines = read_last_lines
        self._earlier: Sequence[Row] | None = None
        self._boot: tuple[int, str] | None = None
        self._checked_epoch: int | None = None
        self._command: asyncio.Task[bool] | None = None
        self._command_failure = "it has not ended"
        self._api_failure = ""

    async def wait(self, within_s: float) -> None:
        wait = Wait(within_s)
        try:
            while True:
                try:
                    if await self._is_ready():
                        return
                    await self._check_boot()
                    self._api_failure = ""
                except Unreachable as error:  # the test may have killed the coordinator
                    self._api_failure = str(error)
                if wait.has_expired:
                    message = f"after {within_s:g} s, {self._obstacle()}"
                    raise NotSeen(f"{message}\n{await self._last_lines()}".strip())
                if wait.is_report_due:
                    wait.report(await self._describe())
                await asyncio.sleep(POLL_INTERVAL_S)
        finally:
            await self._cancel_command()

    @property
    def _listening(self) -> Sequence[str]:
        of_older_lab = self._vm["ports"] if self._vm.get("ready") else ()
        return list(self._vm.get("listening", of_older_lab))

    async def _is_ready(self) -> bool:
        self._vm = await self._api.get(f"/vms/{quote(self._name, safe='')}")
        if self._port not in self._listening:
            await self._cancel_command()
            return False
        if self._command is not None and not self._command.done():
            return False
        self._has_answered = await self._probe()
        self._is_behind = self._has_answered and not await self._is_up_to_date()
        if self._is_behind or not self._has_answered:
            await self._cancel_command()
            return False
        if self._run_command is None or (self._command is not None and self._command.result()):
            return True
        self._command = asyncio.create_task(self._try(self._run_command))
        return False

    async def _try(self, run_command: Callable[[], Awaitable[CommandResult]]) -> bool:
        try:
            result = await run_command()
        except LabError as error:  # the boot may have ended, which `_check_boot` explains
            self._command_failure = str(error)
        else:
            if not result.exit_code:
                return True
            output = (result.stdout + result.stderr).strip()[-500:]
            self._command_failure = f"it exited with code {result.exit_code} and printed {output!r}"
        await asyncio.sleep(RETRY_INTERVAL_S)
        return False

    async def _cancel_command(self) -> None:
        if self._command is not None:
            self._command.cancel()
            await asyncio.gather(self._command, return_exceptions=True)
            self._command = None

    async def _check_boot(self) -> None:
        """Raise `Failed` if the boot has ended. A restart can be too quick for the VM's state."""
        vm = self._vm
        if vm["state"] == "Failed":
            raise Failed(f"VM {self._name} has failed: {vm['reason']}", "vm-failed")
        if vm["state"] == "Offline" and vm["wish"] == "off" and not vm["saved"]:
            await self._check_power_off()
        boot = (vm["epoch"], vm["state"])
        if boot == self._boot:
            return  # the end of a boot changes one of the two
        if self._earlier is None:
            self._earlier = await self._events(limit=1)
        later = await self._events(after=self._earlier[-1]["index"] if self._earlier else 0)
        self._boot = boot
        if failure := find_exit(self._earlier, later):
            raise Failed(f"{self._ended}: {failure}", "vm-failed")

    async def _check_power_off(self) -> None:
        """A VM that was already off may be started by another task, unless its program ended it."""
        if self._checked_epoch == self._vm["epoch"]:
            return
        self._checked_epoch = self._vm["epoch"]
        lines = await self._last_lines()
        if self._earlier is not None or _OWN_EXIT.search(lines):
            message = f"{self._ended}, and the VM is off. A program must stay in the foreground."
            raise Failed(f"{message}\n{lines}".strip(), "vm-failed")

    @property
    def _ended(self) -> str:
        return f"the boot of {self._name} ended before port {self._port} was ready"

    async def _events(self, **page: int) -> list[Row]:
        ids = f"{EventId.RESOURCE_FAILED},{EventId.GROUP_OFFLINE},{EventId.GUEST_READY}"
        return list(await self._api.get("/log", group=self._name, id=ids, **page))

    async def _last_lines(self) -> str:
        if self._vm.get("container_image"):
            with contextlib.suppress(LabError):
                return await self._read_last_lines()
        return ""

    async def _describe(self) -> str:
        text = f"port {self._port} of {self._name}"
        # It is normal that a program which is starting does not listen yet.
        if self._api_failure or self._vm["state"] != "Online" or self._port in self._listening:
            text += f": {self._obstacle()}"
        if lines := (await self._last_lines()).strip().splitlines():
            text += f"; its last line: {lines[-1][:LINE_LENGTH_MAX]!r}"
        return text

    def _obstacle(self) -> str:
        name = self._name
        if self._api_failure:
            return f"the state of {name} cannot be read: {self._api_failure}"
        if self._vm["state"] != "Online":
            return f"{name} is {self._vm['state']}: see {advise('why', name)}"
        if self._port in self._listening and not self._has_answered:
            return (
                f"{name} does not answer on port {self._port}, although it last said that it "
                "listens: its program has just closed the port, or a fault has stopped the guest "
                "or cut its node off"
            )
        if self._port in self._listening and self._is_behind:
            return (
                f"{name} listens, but has not confirmed its clock and its faults: look for "
                "/etc/integration among its processes"
            )
        if self._port in self._listening:
            return f"{name} listens, but the command has not succeeded: {self._command_failure}"
        return (
            f"{name} does not listen on port {self._port} (open: "
            f"{', '.join(self._listening) or 'none'}). Its program must listen on 0.0.0.0, and a "
            "slow one needs a larger within_s"
        )

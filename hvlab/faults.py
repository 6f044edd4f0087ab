"""The names and options of the faults, and the handles that heal them."""

import asyncio
import contextlib
import json
import os
import subprocess
import threading
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from typing import Any, Literal, Self, TypedDict

from hvlab._plugin.progress import Wait
from hvlab._shared import (
    ERRORS,
    HVLAB,
    PipedChild,
    child_environment,
    in_thread,
    kill_group,
    python_message,
)
from hvlab.errors import Inconclusive, LabError, Refused, Unreachable, is_expected

__tracebackhide__ = is_expected

FaultName = Literal[
    "kill", "pause", "pause-agent", "starve-cpu", "full-disk", "kill-guest",
    "pause-guest", "shift-clock", "kill-program",
    "kill-coordinator", "pause-coordinator",
    "fast-clock", "slow-clock", "oscillating-clock",
    "isolate", "drop-outbound", "drop-inbound", "cut", "packet-loss", "delay", "limit-bandwidth",
    "partition", "cut-network", "flap",
    "witness-down", "cut-witness", "cut-san", "kill-san", "pause-san", "slow-san", "storage-fails",
    "call-fails", "reply-lost", "migration-fails", "migration-crawls", "stays-down",
    "job-fails", "cancel", "cancel-twice", "stalled-readers",
]  # fmt: skip
"""The live faults; see docs/reference/fault-catalogue.md."""

FaultCommand = Literal["restart", "unpause", "heal", "slow", "clock", "inject"]
"""The subcommands of `hvlab fault` that are not named after a fault."""

UNDO_COMMANDS: Mapping[FaultName, FaultCommand] = {
    "kill": "restart",
    "pause": "unpause",
    "pause-agent": "unpause",
    "isolate": "heal",
    "drop-outbound": "heal",
    "drop-inbound": "heal",
    "cut": "heal",
    "packet-loss": "heal",
}
"""The faults that have a subcommand of their own, with the subcommand that ends each."""

HELD_FAULTS: frozenset[FaultName] = frozenset((
    "starve-cpu", "full-disk", "oscillating-clock", "flap", "stalled-readers",
    "call-fails", "reply-lost", "migration-fails", "migration-crawls", "stays-down", "job-fails",
))  # fmt: skip
"""The faults that need a process for as long as they last."""

POLL_INTERVAL_S = 0.02
HEAL_TIMEOUT_S = 180.0


class FaultOptions(TypedDict, total=False):
    """The options of `hvlab fault`. A name that Python reserves ends with an underscore."""

    network: str | None
    node: str | None
    peer: str | None
    direction: str
    class_: str | None
    port: int | None
    fraction: str | float
    rate: str | float
    delay: str | float
    period: str | float
    offset: str | float
    error: str
    agent_only: bool
    times: int
    for_: str | float
    seed: int


_COMMAND_OPTIONS = ("at", "nth", "line", "after", "id", "all", "no_wait")
"""The options of a trigger, and of the subcommands that end a fault."""


def check_arguments(target: object, options: Collection[str] = ()) -> None:
    """Raise `Refused` for arguments that no fault takes."""
    if not isinstance(target, str):
        raise Refused(
            f"invalid target {target!r}: expected one string. In that of a partition, spaces "
            "separate the groups and commas their members, as in 'db1 db2,db3'"
        )
    known = [name.removesuffix("_") for name in (*FaultOptions.__annotations__, *_COMMAND_OPTIONS)]
    for option in options:
        if option.removesuffix("_") not in known:
            raise Refused(
                f"no fault has the option {option}=: expected one of "
                f"{', '.join(FaultOptions.__annotations__)}"
            )


class Fault:
    """An entry in a lab's list of faults. As a context manager, it heals when the block ends.

    ```python
    async with await lab.fault("isolate", "node1"):
        await lab.expect(lambda cluster: cluster.nodes["node1"].state == "Down")
    ```
    """

    def __init__(
        self, kind: str, target: str, fault_id: int, heal: Callable[[int], Awaitable[object]]
    ) -> None:
        self.kind = kind
        self.target = target
        self.id = fault_id
        """As in `hvlab fault list`; 0 for a command such as `restart`, which injects nothing."""

        self._heal = heal
        self._is_released = False

    def __repr__(self) -> str:
        return f"<fault {self.id}: {f'{self.kind} {self.target}'.strip()}>"

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *_details: object) -> None:
        try:
            await self.heal()
        except LabError:
            if kind is None:  # otherwise the block's own failure matters more
                raise

    async def heal(self) -> None:
        """End this fault and no other. It may have ended already.

        If no fault is left, wait until the cluster has settled, or raise `Inconclusive`.
        """
        if self.id:
            await self._heal(self.id)
        self._is_released = True


class ArmedFault(Fault):
    """A fault that waits for its call or step, and then lasts until it is healed. See `Lab.arm`."""

    def __init__(
        self,
        kind: str,
        target: str,
        options: Sequence[str],
        env: Mapping[str, str] | None,
        _hvlab: Sequence[str] = HVLAB,
        _heal_listed: Callable[[int], Awaitable[object]] | None = None,
    ) -> None:
        super().__init__(kind, target, 0, lambda _id: in_thread(self._release))
        self._heal_listed = _heal_listed
        self._text_by_state: dict[str, str] = {}
        self._error_code, self._last_message = "", "hvlab fault arm ended without a reply"
        # `cat` ends with its input, so the fault also ends if this process is killed.
        holding = ["--json", "--while", "cat"]
        if tuple(_hvlab) == HVLAB:  # a container may have a release without this option
            holding.append("--no-wait")  # the lab may be removed next; `heal` does the waiting
        self._process = PipedChild(
            [*_hvlab, "fault", "arm", *options, *holding, "--", kind, target],
            env or child_environment(),
        )
        self._reader = threading.Thread(target=self._read_states, daemon=True)
        self._reader.start()

    def __str__(self) -> str:
        description = self._text_by_state.get("armed", self.kind)
        if problem := self._text_by_state.get("failed"):
            return problem
        if fired := self._text_by_state.get("fired"):
            return f"{description}: fired as {fired}"
        return f"{description}: has not fired"

    async def fired(self, within_s: float = 60.0) -> None:
        """Wait until the fault has been applied. Raises `Inconclusive` after `within_s`."""
        await self._reach("fired", within_s)

    async def heal(self) -> None:
        """As `Fault.heal`. Also raises `Inconclusive` if it never fired or had no effect."""
        await self._heal(self.id)
        self._require("healed")
        if self._heal_listed is not None:
            # The fault has ended already, so this second heal only waits for the cluster to settle.
            with contextlib.suppress(Refused, Unreachable):  # the test has stopped its lab
                await self._heal_listed(self.id)

    async def _reach(self, state: str, within_s: float) -> None:
        wait = Wait(within_s)
        while state not in self._text_by_state and self._reader.is_alive():
            if "failed" in self._text_by_state:
                raise Inconclusive(str(self), "inconclusive")
            if wait.has_expired:
                raise Inconclusive(f"{self} within {within_s:g} s", "inconclusive")
            if wait.is_report_due:
                wait.report(f"the fault {self}")
            await asyncio.sleep(POLL_INTERVAL_S)
        self._require(state)

    def _require(self, state: str) -> None:
        """Raise the error with which the process ended, unless it reached the state."""
        if state not in self._text_by_state:
            code = self._process.child.wait()
            is_refusal = self._error_code and "armed" not in self._text_by_state
            kind: type[LabError] = ERRORS.get(code, Refused) if is_refusal else Inconclusive
            raise kind(self._last_message, self._error_code)

    def _read_states(self) -> None:
        with self._process.stdout as lines:
            for line in lines:
                try:
                    match json.loads(line):
                        case {"state": str(state), "text": str(text), "id": int(fault_id)}:
                            self.id = fault_id
                            self._text_by_state[state] = text
                        case {"error": {"code": str(code), "message": str()} as error}:
                            self._error_code = code
                            self._last_message = python_message(error)
                except ValueError:
                    if line.strip() and not self._error_code:
                        self._last_message = line.strip()  # the last line of a traceback

    def _release(self, *, heals: bool = True) -> None:
        self._is_released = True
        try:
            if heals:
                self._process.close_input()
                with contextlib.suppress(subprocess.TimeoutExpired):
                    self._process.child.wait(HEAL_TIMEOUT_S)
        finally:
            kill_group(self._process.child)
            self._process.close_input()
            self._process.child.wait()
        self._reader.join()


class HeldFaults:
    """The processes that hold faults for one lab, and the other faults that await a verdict."""

    def __init__(self) -> None:
        self.all: list[ArmedFault] = []
        self.awaiting_hit: set[int] = set()
        self.shared_ids: set[int] = set()
        """The faults that a fixture has injected for several tests."""

    def ids(self) -> set[int]:
        return {fault.id for fault in self.all} | self.awaiting_hit

    @property
    def active(self) -> list[ArmedFault]:
        return [fault for fault in self.all if not fault._is_released]

    async def add(self, fault: ArmedFault) -> ArmedFault:
        """Wait until a new fault is armed."""
        self.all.append(fault)
        try:
            await fault._reach("armed", HEAL_TIMEOUT_S)
        except BaseException:
            self.all.remove(fault)
            fault._release(heals=False)
            raise
        return fault

    def conclude(self, list_faults: Callable[[], Any], *, keeps_shared: bool = False) -> bool:
        """Heal the held faults, and return whether that worked. Raises if any had no effect."""
        kept = self.shared_ids if keeps_shared else set()
        self._require_hits(self.awaiting_hit - kept, list_faults)
        faults = [fault for fault in self.active if fault.id not in kept]
        for fault in reversed(faults):
            fault._release()
        for fault in faults:
            fault._require("verified")
        return all("healed" in fault._text_by_state for fault in faults)

    def end_test(self) -> list[int]:
        """Heal a test's held faults without a verdict, and return their ids."""
        self.awaiting_hit &= self.shared_ids
        faults = [fault for fault in self.all if fault.id not in self.shared_ids]
        for fault in reversed(faults):
            if not fault._is_released:
                fault._release()
        return [fault.id for fault in faults]

    def forget(self, ids: Collection[int]) -> None:
        self.all = [fault for fault in self.all if fault.id not in ids]

    def _require_hits(self, ids: set[int], list_faults: Callable[[], Any]) -> None:
        self.awaiting_hit -= ids
        if not ids or "PYTEST_CURRENT_TEST" not in os.environ:
            return  # a program that is not a test may inject what it likes
        try:
            rows = list_faults()["missed"]
        except Refused:
            return  # the test has stopped its lab, and the evidence went with it
        if missed := [f"{row['fault']} hit nothing" for row in rows if row["id"] in ids]:
            remedy = "keep a fault until the traffic or the operation that it is meant for has run"
            raise Inconclusive(f"{'; '.join(missed)}: {remedy}", "inconclusive")

    def abandon(self) -> None:
        """End the processes without a verdict, because the lab is about to be removed."""
        self.awaiting_hit.clear()
        for fault in self.active:
            fault._release(heals=False)

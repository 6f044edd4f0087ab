"""Faults of single operations: cmdlet calls, migrations, jobs and restarts, at breakpoints."""

import abc
import asyncio
import contextlib
from dataclasses import dataclass, field
from typing import ClassVar

from agent.vm.io.staging import PREFIX as STAGING_PREFIX
from cli.errors import Inconclusive, UsageError
from lab.faults.breakpoints import BOOT, CALL, Hit, Reply, listening
from lab.faults.interface import Fault, wait_for_effect
from lab.process.home import read_record
from lab.process.procfs import is_running
from lab.topology.marked_yaml import did_you_mean
from protocol.io.breakpoints import JOB, JobKind
from protocol.migration_options import RATE_BYTES_PER_S_MIN
from protocol.names import Step
from protocol.naming import same_name
from protocol.units import format_rate, plural
from protocol.windows.errors import to_hresult

BOOT_TIMEOUT_S = 60.0


@dataclass(frozen=True, slots=True)
class CallError:
    """A Win32 error, with the name of its PowerShell ErrorCategory."""

    win32: int
    category: str
    message: str


CALL_ERRORS = {
    "rpc-unavailable": CallError(1722, "ConnectionError", "The RPC server is unavailable."),
    "rpc-failed": CallError(1726, "ConnectionError", "The remote procedure call failed."),
    "access-denied": CallError(5, "PermissionDenied", "Access is denied."),
    "timeout": CallError(
        1460, "OperationTimeout", "This operation returned because the timeout period expired."
    ),
}


@dataclass
class OperationFault(Fault):
    """A fault of the operations that involve the victim, a VM or a node. No victim means all."""

    needs_holder = True

    points: ClassVar[tuple[str, ...]]
    noun: ClassVar[str]

    hits: list[Hit] = field(default_factory=list, init=False)
    _listener: contextlib.AsyncExitStack = field(
        default_factory=contextlib.AsyncExitStack, init=False, repr=False
    )

    @abc.abstractmethod
    async def reply(self) -> Reply:
        """Return what the process at the breakpoint is to do."""

    async def on_hit(self, hit: Hit) -> Reply:
        names = [hit[key] for key in ("vm", "source", "target", "node") if key in hit]
        is_victim = not self.victim or any(same_name(self.victim, name) for name in names)
        if hit["point"] not in self.points or not is_victim:
            return None
        self.hits.append(hit)
        return await self.reply()

    async def apply(self) -> None:
        await self._listener.enter_async_context(listening(self.lab, self.points, self.on_hit))

    async def verify(self) -> str:
        if not self.hits:
            of_victim = f" of {self.victim}" if self.victim else ""
            raise Inconclusive(f"there was no {self.noun}{of_victim} during the fault")
        operations = {hit.get("attempt", number) for number, hit in enumerate(self.hits)}
        return f"it hit {plural(len(operations), self.noun)}"

    async def close(self, *, heals: bool) -> None:
        await self._listener.aclose()


@dataclass
class CallFault(OperationFault):
    """Give a call an error, in place of its effect or after it."""

    points = (CALL,)
    noun = "call"

    error: str = "rpc-unavailable"
    takes_effect: bool = False

    def __post_init__(self) -> None:
        if self.error not in CALL_ERRORS:
            hint = did_you_mean(self.error, CALL_ERRORS)
            raise UsageError(f"unknown error {self.error!r}: {hint}")

    async def apply(self) -> None:
        """Do nothing: the trigger selects the calls, and passes them to `on_hit`."""

    async def reply(self) -> Reply:
        error = CALL_ERRORS[self.error]
        return {
            "code": self.error,
            "message": error.message,
            "category": error.category,
            "hresult": to_hresult(error.win32),
            "takes_effect": self.takes_effect,
        }


class MigrationFails(OperationFault):
    """Break the connections of each live migration for good, while the source can still abort."""

    points = tuple(
        step.value
        for step in (Step.FIRST_ROUND, Step.ROUND, Step.STOP_DECISION, Step.PAUSE, Step.LAST_PAGES)
    )
    noun = "live migration"

    async def reply(self) -> Reply:
        return {"resets": True}


@dataclass
class MigrationCrawls(OperationFault):
    """Slow the first round of each live migration. Later rounds are fast, so that it converges."""

    points = (Step.FIRST_ROUND.value,)
    noun = "live migration"

    rate_bytes_per_s: int = 10**6

    def __post_init__(self) -> None:
        if self.rate_bytes_per_s < RATE_BYTES_PER_S_MIN:
            raise UsageError(
                f"the rate is too low: use at least {format_rate(RATE_BYTES_PER_S_MIN)}"
            )

    async def reply(self) -> Reply:
        return {"rate_bytes_per_s": self.rate_bytes_per_s}


@dataclass
class JobFails(OperationFault):
    """Fail each export, new checkpoint and storage move just before its commit."""

    points = (JOB,)
    noun = "job"

    kind: JobKind | None = None
    """Fail only the jobs of this kind."""

    leaves_remains: bool = False
    """Leave a file in the folder of a failed export. A script must not rely on a clean-up."""

    async def on_hit(self, hit: Hit) -> Reply:
        reply = await super().on_hit(hit) if self.kind in (None, hit.get("kind")) else None
        if reply and self.leaves_remains and hit["kind"] == "export":
            await asyncio.to_thread(self._leave_remains)
        return reply

    def _leave_remains(self) -> None:
        with contextlib.suppress(OSError):  # a job of the script may be deleting a folder
            for staging in (self.lab.state_dir / "drives").rglob(f"{STAGING_PREFIX}*"):
                staging.with_name("incomplete.tmp").touch()

    async def reply(self) -> Reply:
        return {"fails": "The request could not be performed because of an I/O device error."}


@dataclass
class StaysDown(OperationFault):
    """Hang the boot of each node that is restarted. Healing lets the nodes boot."""

    points = (BOOT,)
    noun = "restart"

    _may_boot: asyncio.Event = field(default_factory=asyncio.Event, init=False, repr=False)

    async def reply(self) -> Reply:
        await self._may_boot.wait()
        return None

    async def close(self, *, heals: bool) -> None:
        try:
            if heals:
                self._may_boot.set()
                await wait_for_effect("a node did not boot", self._have_booted, BOOT_TIMEOUT_S)
        finally:
            await super().close(heals=heals)

    def _have_booted(self) -> bool:
        lab = read_record(self.lab.state_dir) or self.lab
        return all(is_running(lab.node(hit["node"]).process) for hit in self.hits)

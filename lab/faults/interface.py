"""The interface of a live fault: how it is checked, applied and verified, and what it changes."""

import abc
import asyncio
import contextlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import ClassVar, Protocol

from cli.errors import Inconclusive
from lab.common.polling import Poll
from lab.faults.effects import Effect
from lab.faults.listing import ListedFault, Listing
from lab.process.home import LabRecord

VERIFY_TIMEOUT_S = 5.0
POLL_INTERVAL_S = 0.05


class FaultList(Protocol):
    """What a periodic fault needs of `ActiveFaults`."""

    def stored(self) -> Listing: ...

    async def apply(self, fault_id: int, faults: Sequence["Fault"]) -> None: ...

    async def undo(self, selects: Callable[[ListedFault, Effect], bool]) -> None: ...


@dataclass
class Fault(abc.ABC):
    """One fault on one target. Its fields are its options.

    `ActiveFaults` applies it, and heals it by undoing its `effects`.
    """

    needs_holder: ClassVar[bool] = False
    """Whether a process must stay, to keep the fault going or to verify it later."""

    waits_for: ClassVar[str] = ""
    """What must meet the fault's effects before it counts as effective; see `hits`."""

    lab: LabRecord
    victim: str
    ending: asyncio.Event = field(default_factory=asyncio.Event, init=False, repr=False)

    def check(self) -> None:  # noqa: B027 - optional
        """Raise LabError if this lab cannot have the fault. Change nothing."""

    @abc.abstractmethod
    async def apply(self) -> None: ...

    def effects(self) -> Sequence[Effect]:
        """Return the lasting changes that `apply` has made."""
        return ()

    @abc.abstractmethod
    async def verify(self) -> str:
        """Describe the evidence that the fault took effect.

        Raises Inconclusive if there is none, because such a test proves nothing. With
        `waits_for`, it shows only that the fault is in place: `ArmedFault.verify` adds the rest.
        """

    async def cycle(self, active: FaultList, fault_id: int) -> None:
        """Go through one period of a periodic fault. The holder repeats this until `ending`."""
        await self.ending.wait()

    async def lasts(self, seconds: float) -> bool:
        """Wait for this long and return True, or return False as soon as the fault ends."""
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self.ending.wait(), seconds)
        return not self.ending.is_set()

    async def close(self, *, heals: bool) -> None:  # noqa: B027 - optional
        """Release what this process holds. Without `heals`, the lab is removed next."""


async def wait_for_effect(
    failure: str, predicate: Callable[[], bool], within_s: float = VERIFY_TIMEOUT_S
) -> None:
    """Poll until `predicate` is true. Raises Inconclusive("`failure` within N s") on timeout."""
    async for _ in Poll(within_s, POLL_INTERVAL_S):
        if predicate():
            return
    raise Inconclusive(f"{failure} within {within_s:g} s")

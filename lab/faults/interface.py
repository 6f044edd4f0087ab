"""The interface of a live fault: apply it, verify its effect, heal it and verify the recovery."""

import abc
import contextlib
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass

from cli.errors import Inconclusive
from lab.home import LabRecord
from lab.polling import Poll

PROVED_WITHIN_S = 5.0
LOOK_EVERY_S = 0.05


@dataclass
class Fault(abc.ABC):
    """One fault on one target.

    `verify` and `verify_healed` raise Inconclusive if they cannot observe the effect, because a
    test with an unverified fault proves nothing.
    """

    lab: LabRecord
    victim: str

    @abc.abstractmethod
    async def apply(self) -> None: ...

    @abc.abstractmethod
    async def verify(self) -> str:
        """Return a description of the evidence that the fault took effect. Called before `heal`."""

    @abc.abstractmethod
    async def heal(self) -> None: ...

    @abc.abstractmethod
    async def verify_healed(self) -> None: ...


@contextlib.asynccontextmanager
async def struck(fault: Fault) -> AsyncIterator[Fault]:
    """Apply a fault for the duration of the block, and heal it however the block ends."""
    try:
        await fault.apply()  # inside the try, so that a partial fault is healed too
        yield fault
    finally:
        await fault.heal()
        await fault.verify_healed()


async def seen(trouble: str, look: Callable[[], bool], within_s: float = PROVED_WITHIN_S) -> None:
    """Poll until `predicate` is true. Raises Inconclusive("`failure` within N s") on timeout."""
    async for _ in Poll(within_s, LOOK_EVERY_S):
        if look():
            return
    raise Inconclusive(f"{trouble} within {within_s:g} s")

"""What a fault of a running lab is: it strikes, proves that it did, heals, and proves that, too."""

import abc
import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass

from cli.errors import Inconclusive
from lab.home import LabRecord

PROVED_WITHIN_S = 5.0
LOOK_EVERY_S = 0.05


@dataclass
class Fault(abc.ABC):
    """One fault of one victim. `verify` and `verify_healed` raise Inconclusive: whoever cannot see
    what it did has proved nothing by it.
    """

    lab: LabRecord
    victim: str

    @abc.abstractmethod
    async def apply(self) -> None: ...

    @abc.abstractmethod
    async def verify(self) -> str:
        """What shows that it took effect, as a sentence. Called before it heals."""

    @abc.abstractmethod
    async def heal(self) -> None: ...

    @abc.abstractmethod
    async def verify_healed(self) -> None: ...


@contextlib.asynccontextmanager
async def struck(fault: Fault) -> AsyncIterator[Fault]:
    """Lasts as long as the block, however that ends."""
    try:
        await fault.apply()  # also what it did in part is undone
        yield fault
    finally:
        await fault.heal()
        await fault.verify_healed()


async def seen(trouble: str, look: Callable[[], bool], within_s: float = PROVED_WITHIN_S) -> None:
    """Look again and again until it is so; Inconclusive names the trouble."""
    give_up_at = asyncio.get_running_loop().time() + within_s
    while not look():
        if asyncio.get_running_loop().time() >= give_up_at:
            raise Inconclusive(f"{trouble} within {within_s:g} s")
        await asyncio.sleep(LOOK_EVERY_S)

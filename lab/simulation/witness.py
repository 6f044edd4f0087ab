"""A simulated witness: one record with compare-and-swap, which each node may or may not reach.

It guarantees no more than the real one, a locked folder. A response can be lost, a write can be
applied long after its writer timed out, and the record can be wiped or restored from a backup.
"""

import collections
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from random import Random
from typing import Any, ClassVar

from lab.simulation.net import Network, Way
from lab.simulation.store import Fate, Trouble
from lab.simulation.world import World

HOST = "witness"
"""The witness's host name, and the name of its network, in cuts. See `witness_path`."""

TIMEOUT_S = 2.0
NOT_ANSWERED = "the witness did not respond in time"


@dataclass(frozen=True, slots=True)
class Seen:
    """The result of a read. Version 0 means that the witness is empty."""

    version: int
    record: Any


@dataclass(frozen=True, slots=True)
class Failed:
    """An indefinite result: a write may have been applied, or may be applied later."""

    reason: str


def way_to(node: str) -> Way:
    """Return the network path from `node` to the witness, for cuts."""
    return (HOST, node, HOST)


class SimWitness:
    """The record, and the simulated requests that nodes make to it."""

    CALM: ClassVar = Trouble(timeout_s=TIMEOUT_S)

    def __init__(self, world: World, net: Network, name: str) -> None:
        self.name = name
        self.version = 0
        self.record: Any = None
        self.copy: Any = None
        """The latest copy of the cluster database."""

        self.is_down = False
        self.trouble: Trouble = self.CALM
        self.fates: collections.Counter[Fate] = collections.Counter()
        self.on_write: list[Callable[[Any, Any], None]] = []
        """Called with the old and the new record after every change."""

        self._world = world
        self._net = net
        self._random: Random = world.stream(f"witness {name}")
        self._random_of_copies: Random = world.stream(f"copies {name}")
        self._kept: tuple[int, Any] = (0, None)

    # ---- requests from nodes

    def read(self, node: str, deliver: Callable[[Seen | Failed], None]) -> None:
        self._send(node, lambda: Seen(self.version, self.record), deliver)

    def write_if(
        self, node: str, version: int, record: Any, deliver: Callable[[bool | Failed], None]
    ) -> None:
        """Write `record` if the current version is `version`."""
        self._send(node, partial(self._write, version, record), deliver)

    def keep_copy(self, node: str, copy: Any, deliver: Callable[[Failed | None], None]) -> None:
        """Store a copy of the database beside the record, unless a newer one is there."""
        self._send(node, partial(self._keep_copy, copy), deliver, self._random_of_copies)

    def _keep_copy(self, copy: Any) -> None:
        if self.copy is None or self.copy.name < copy.name:
            self.copy = copy

    def newest_copy(self, node: str, deliver: Callable[[Any], None]) -> None:
        """Deliver the stored copy, None if there is none, or `Failed`."""
        self._send(node, lambda: self.copy, deliver, self._random_of_copies)

    def _write(self, version: int, record: Any) -> bool:
        if version != self.version:
            return False
        before, self.record = self.record, record
        self.version += 1
        self._tell(before)
        return True

    # ---- faults

    def keep(self) -> None:
        """Take a backup for `restore_backup`."""
        self._kept = (self.version, self.record)

    def put_back(self) -> None:
        """Restore the backup. The version still increases, as the real witness's file names do."""
        before, self.record = self.record, self._kept[1]
        self.version += 1
        self._tell(before)

    def wipe(self) -> None:
        """Erase the record, its version and the database copy."""
        before, self.record = self.record, None
        self.version, self.copy = 0, None
        self._tell(before)

    def _tell(self, before: Any) -> None:
        for call in self.on_write:
            call(before, self.record)

    # ---- transport

    def _send(
        self,
        node: str,
        deed: Callable[[], Any],
        deliver: Callable[[Any], None],
        random: Random | None = None,
    ) -> None:
        trouble, random, world = self.trouble, random or self._random, self._world
        fate = trouble.fate(random.random())
        there_s = random.uniform(*trouble.delay_s)
        back_s = random.uniform(*trouble.delay_s)
        late_s = random.uniform(*trouble.late_s)
        began = world.now

        def give_up(why: Fate) -> None:
            self.fates[why] += 1
            world.at(began + trouble.timeout_s, deliver, Failed(NOT_ANSWERED))

        def arrive() -> None:
            if self.is_down or self._net.blocks(way_to(node)):
                return give_up(Fate.CUT_OFF)
            answer = deed()
            if fate is Fate.ANSWER_LOST:
                return give_up(fate)
            world.after(back_s, come_back, answer)

        def come_back(answer: Any) -> None:
            if self._net.blocks(way_to(node)):
                return give_up(Fate.CUT_OFF)
            self.fates[Fate.ANSWERED] += 1
            deliver(answer)

        def arrive_late() -> None:
            if not self.is_down:
                deed()

        if fate is Fate.REQUEST_LOST:
            give_up(fate)
        elif fate is Fate.REQUEST_LATE:
            give_up(fate)
            world.after(trouble.timeout_s + late_s, arrive_late)
        else:
            world.after(there_s, arrive)

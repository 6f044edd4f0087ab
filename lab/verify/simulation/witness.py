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

from lab.verify.simulation.net import NetPath, Network
from lab.verify.simulation.store import Outcome, RequestNoise
from lab.verify.simulation.world import World

HOST = "witness"
"""The witness's host name, and the name of its network, in cuts. See `witness_path`."""

TIMEOUT_S = 2.0
TIMED_OUT = "the witness did not respond in time"


@dataclass(frozen=True, slots=True)
class ReadResult:
    """The result of a read. Version 0 means that the witness is empty."""

    version: int
    record: Any


@dataclass(frozen=True, slots=True)
class Failed:
    """An indefinite result: a write may have been applied, or may be applied later."""

    reason: str


def witness_path(node: str) -> NetPath:
    """Return the network path from `node` to the witness, for cuts."""
    return (HOST, node, HOST)


class SimWitness:
    """The record, and the simulated requests that nodes make to it."""

    RELIABLE: ClassVar = RequestNoise(timeout_s=TIMEOUT_S)

    def __init__(self, world: World, net: Network, name: str) -> None:
        self.name = name
        self.version = 0
        self.record: Any = None
        self.copy: Any = None
        """The latest copy of the cluster database."""

        self.is_down = False
        self.is_reachable: Callable[[str], bool] = lambda node: True
        """Whether a node has a path to it, apart from cuts of `witness_path`."""

        self.noise: RequestNoise = self.RELIABLE
        self.outcomes: collections.Counter[Outcome] = collections.Counter()
        self.on_write: list[Callable[[Any, Any], None]] = []
        """Called with the old and the new record after every change."""

        self._world = world
        self._net = net
        self._random: Random = world.stream(f"witness {name}")
        self._copy_random: Random = world.stream(f"copies {name}")
        self._backup: tuple[int, Any] = (0, None)

    # ---- requests from nodes

    def read(self, node: str, deliver: Callable[[ReadResult | Failed], None]) -> None:
        self._send(node, lambda: ReadResult(self.version, self.record), deliver)

    def write_if(
        self, node: str, version: int, record: Any, deliver: Callable[[bool | Failed], None]
    ) -> None:
        """Write `record` if the current version is `version`."""
        self._send(node, partial(self._write, version, record), deliver)

    def store_copy(self, node: str, copy: Any, deliver: Callable[[Failed | None], None]) -> None:
        """Store a copy of the database beside the record, unless a newer one is there."""
        self._send(node, partial(self._store_copy, copy), deliver, self._copy_random)

    def _store_copy(self, copy: Any) -> None:
        if self.copy is None or self.copy.name < copy.name:
            self.copy = copy

    def fetch_copy(self, node: str, deliver: Callable[[Any], None]) -> None:
        """Deliver the stored copy, None if there is none, or `Failed`."""
        self._send(node, lambda: self.copy, deliver, self._copy_random)

    def _write(self, version: int, record: Any) -> bool:
        if version != self.version:
            return False
        before, self.record = self.record, record
        self.version += 1
        self._notify(before)
        return True

    # ---- faults

    def take_backup(self) -> None:
        """Take a backup for `restore_backup`."""
        self._backup = (self.version, self.record)

    def restore_backup(self) -> None:
        """Restore the backup. The version still increases, as the real witness's file names do."""
        before, self.record = self.record, self._backup[1]
        self.version += 1
        self._notify(before)

    def wipe(self) -> None:
        """Erase the record, its version and the database copy."""
        before, self.record = self.record, None
        self.version, self.copy = 0, None
        self._notify(before)

    def _notify(self, before: Any) -> None:
        for call in self.on_write:
            call(before, self.record)

    # ---- transport

    def _send(
        self,
        node: str,
        operation: Callable[[], Any],
        deliver: Callable[[Any], None],
        random: Random | None = None,
    ) -> None:
        noise, random, world = self.noise, random or self._random, self._world
        outcome = noise.outcome(random.random())
        request_s = random.uniform(*noise.delay_s)
        response_s = random.uniform(*noise.delay_s)
        late_s = random.uniform(*noise.late_s)
        started_s = world.now

        def give_up(cause: Outcome) -> None:
            self.outcomes[cause] += 1
            world.at(started_s + noise.timeout_s, deliver, Failed(TIMED_OUT))

        def arrive() -> None:
            if self.is_down or not self.is_reachable(node) or self._net.blocks(witness_path(node)):
                return give_up(Outcome.CUT_OFF)
            answer = operation()
            if outcome is Outcome.ANSWER_LOST:
                return give_up(outcome)
            world.after(response_s, respond, answer)

        def respond(answer: Any) -> None:
            if self._net.blocks(witness_path(node)):
                return give_up(Outcome.CUT_OFF)
            self.outcomes[Outcome.ANSWERED] += 1
            deliver(answer)

        def arrive_late() -> None:
            if not self.is_down:
                operation()

        if outcome is Outcome.REQUEST_LOST:
            give_up(outcome)
        elif outcome is Outcome.REQUEST_LATE:
            give_up(outcome)
            world.after(noise.timeout_s + late_s, arrive_late)
        else:
            world.after(request_s, arrive)

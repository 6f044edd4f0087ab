"""The lasting changes that faults make to a lab, as values, and what holds where they overlap."""

import functools
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path

from lab.net.fabric.cuts import Cut, VmCut, with_cut


@dataclass(frozen=True, slots=True)
class Killed:
    program: str


@dataclass(frozen=True, slots=True)
class Paused:
    program: str
    agent_only: bool = field(default=False, compare=False)
    """Not compared, because only the state of the main process is observed."""


@dataclass(frozen=True, slots=True)
class Starved:
    """The agent is paused most of the time."""

    program: str


@dataclass(frozen=True, slots=True)
class ClockRate:
    node: str
    rate: float


@dataclass(frozen=True, slots=True)
class SanPathCut:
    node: str
    network: str


@dataclass(frozen=True, slots=True)
class SanDelay:
    delay_s: float


@dataclass(frozen=True, slots=True)
class WitnessOffline:
    pass


@dataclass(frozen=True, slots=True)
class BlockedFile:
    """A directory stands where a node writes a file. `path` is relative to the node's folder."""

    node: str
    path: str
    is_fatal: bool = False
    """The agent exits if it cannot write this file, so healing restarts it."""

    def location(self, lab_folder: Path) -> Path:
        return lab_folder / "nodes" / self.node / self.path

    def failed_write(self, lab_folder: Path) -> Path:
        """Return the temporary file that the node leaves when it cannot replace this one."""
        return self.location(lab_folder).with_suffix(".new")


@dataclass(frozen=True, slots=True)
class GuestFrozen:
    """As in the next two, `identity` is that of `vm_identity`, which a rename keeps."""

    vm: str
    identity: str


@dataclass(frozen=True, slots=True)
class ProgramKilled:
    vm: str
    identity: str


@dataclass(frozen=True, slots=True)
class ClockShift:
    """The shifts of one guest add up."""

    vm: str
    identity: str
    offset_s: float


GuestEffect = GuestFrozen | ProgramKilled | ClockShift

Effect = (
    Killed
    | Paused
    | Starved
    | ClockRate
    | Cut
    | VmCut
    | SanPathCut
    | SanDelay
    | WitnessOffline
    | BlockedFile
    | GuestEffect
)


def cuts_in_force(effects: Iterable[Effect]) -> tuple[Cut, ...]:
    cuts = (effect for effect in effects if isinstance(effect, Cut))
    return functools.reduce(with_cut, cuts, tuple[Cut, ...]())


def in_force(effects: Iterable[Effect]) -> tuple[Effect, ...]:
    """Return the effects, oldest first within a kind, that no newer one overrides."""
    effects = tuple(effects)
    newest: dict[object, Effect] = {}
    for effect in effects:
        match effect:
            case Cut():
                pass
            case SanDelay():
                newest[SanDelay] = effect
            case ClockRate(node):
                newest[ClockRate, node] = effect
            case Paused(agent_only=True):
                newest.setdefault(effect, effect)
            case _:
                newest[effect] = effect
    return (*newest.values(), *cuts_in_force(effects))

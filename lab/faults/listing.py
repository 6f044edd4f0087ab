"""The contents of a lab's list of faults, and how it follows what the lab really shows."""

import shlex
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from typing import Any, get_args

from lab.faults.effects import (
    Effect,
    Killed,
    Paused,
    SanDelay,
    SanPathCut,
    Starved,
    in_force,
)
from lab.net.fabric.cuts import Cut, VmCut
from lab.process.procfs import Process
from protocol.renamed_fields import with_current_names

HISTORY_MAX = 200
EFFECT_TYPES: Mapping[str, type[Effect]] = {kind.__name__: kind for kind in get_args(Effect)}

Options = Mapping[str, str | int | bool]
"""The options of `hvlab fault add`, as they were typed, by their names without dashes."""


def option_words(options: Options) -> list[str]:
    return [
        word
        for name, value in options.items()
        for word in ([f"--{name}"] if value is True else [f"--{name}", str(value)])
    ]


@dataclass(slots=True, kw_only=True)
class ListedFault:
    """One fault. It is listed for as long as it has an effect or a holder."""

    id: int
    name: str
    target: str = ""
    options: Options = field(default_factory=dict)
    since: float | None = None
    """When it took effect, in Unix time. None while it waits for its trigger."""

    effects: list[Effect] = field(default_factory=list)
    holder: Process | None = None
    """The process that waits for the trigger or keeps the fault going."""

    is_ending: bool = False
    """Asks the holder to heal the fault."""

    is_detected: bool = False
    """Nobody injected it through the list, as with a node that has crashed or was turned off."""

    def __str__(self) -> str:
        return shlex.join([self.name, *self.target.split(), *option_words(self.options)])

    @property
    def state(self) -> str:
        if self.is_detected:
            return "detected"
        return "armed" if self.since is None else "active"

    def public(self) -> dict[str, Any]:
        return {
            "id": self.id,
            "fault": self.name,
            "target": self.target,
            "options": self.options,
            "state": self.state,
            "since": self.since,
        }


@dataclass(slots=True)
class Listing:
    """The faults in the order in which they last took effect, and the latest changes.

    `now` is CLOCK_BOOTTIME. Adding `wall_offset_s`, which is not stored, gives a timestamp.
    """

    faults: list[ListedFault] = field(default_factory=list)
    last_id: int = 0
    history: list[dict[str, Any]] = field(default_factory=list)
    missed: dict[int, str] = field(default_factory=dict)
    """The faults, also ended ones, that have hit nothing so far, by id."""

    wall_offset_s: float = 0.0

    @property
    def effects(self) -> list[Effect]:
        return [effect for fault in self.faults for effect in fault.effects]

    def find(self, fault_id: int) -> ListedFault | None:
        return next((fault for fault in self.faults if fault.id == fault_id), None)

    def add(self, name: str, target: str, options: Options) -> ListedFault:
        self.last_id += 1
        self.faults.append(ListedFault(id=self.last_id, name=name, target=target, options=options))
        return self.faults[-1]

    def activate(self, fault: ListedFault, effects: Sequence[Effect], now: float) -> None:
        fault.effects += effects
        self.faults.remove(fault)
        self.faults.append(fault)
        if fault.since is None:
            fault.since = now + self.wall_offset_s
            self._note(fault, "detected" if fault.is_detected else "injected", now)

    def expect_hit(self, fault: ListedFault) -> None:
        self.missed[fault.id] = str(fault)
        if len(self.missed) > HISTORY_MAX:
            del self.missed[min(self.missed)]

    def note_hits(self, has_hit: Callable[[Effect], bool]) -> None:
        for fault in self.faults:
            if fault.id in self.missed and any(map(has_hit, fault.effects)):
                del self.missed[fault.id]

    def take(self, selects: Callable[[ListedFault, Effect], bool]) -> list[Effect]:
        """Remove the selected effects from their faults, and return them."""
        taken = []
        for fault in self.faults:
            taken += [effect for effect in fault.effects if selects(fault, effect)]
            fault.effects = [effect for effect in fault.effects if not selects(fault, effect)]
        return taken

    def prune(self, now: float) -> None:
        for fault in list(self.faults):
            if not fault.effects and fault.holder is None:
                self.faults.remove(fault)
                if fault.since is not None:
                    self._note(fault, "ended", now)

    def reconcile(self, kinds: Collection[type], observed: Sequence[Effect], now: float) -> None:
        """Make the effects of these kinds agree with the observed ones.

        Commands such as `hvlab power` and `hvlab up` stop and start programs without the list.
        """
        starved = [Paused(effect.program) for effect in self.effects if isinstance(effect, Starved)]
        while gone := {
            effect
            for effect in in_force(self.effects)
            if type(effect) in kinds and effect not in observed
        }:
            self.take(lambda _fault, effect: effect in gone)
        known = {*in_force(self.effects), *starved}
        for effect in observed:
            if effect not in known:
                fault = self.add(*_cause_of(effect))
                fault.is_detected = True
                self.activate(fault, [effect], now)

    def _note(self, fault: ListedFault, change: str, now: float) -> None:
        self.history.append(
            {
                "at": now + self.wall_offset_s,
                "boottime_s": now,
                "id": fault.id,
                "change": change,
                "fault": str(fault),
            }
        )
        del self.history[:-HISTORY_MAX]

    def dump(self) -> dict[str, Any]:
        faults = [
            asdict(fault)
            | {"effects": [[type(effect).__name__, asdict(effect)] for effect in fault.effects]}
            for fault in self.faults
        ]
        return {
            "faults": faults,
            "last_id": self.last_id,
            "history": self.history,
            "missed": list(self.missed.items()),
        }

    @classmethod
    def load(cls, data: Mapping[str, Any]) -> "Listing":
        faults = []
        for row in data["faults"]:
            stored = with_current_names(row["effects"], {"way": "direction"})
            effects = [EFFECT_TYPES[kind](**fields) for kind, fields in stored]
            holder = row["holder"] and Process(**row["holder"])
            faults.append(ListedFault(**{**row, "effects": effects, "holder": holder}))
        return cls(faults, data["last_id"], data["history"], dict(data.get("missed", ())))


def _cause_of(effect: Effect) -> tuple[str, str, Options]:
    """Return the name, target and options of a fault that has this observable effect."""
    match effect:
        case Killed(program):
            return "kill", program, {}
        case Paused(program):
            return "pause", program, {}
        case Cut():
            names = {"rate": "limit-bandwidth", "delay": "delay"}
            name = names.get(effect.slowdown, "cut" if effect.share >= 1 else "packet-loss")
            if isinstance(effect, VmCut):
                return name, effect.vm, {"peer": effect.peer_vm} if effect.peer else {}
            return name, effect.host, {"network": effect.network}
        case SanPathCut(node, network):
            return "cut-san", node, {"network": network}
        case SanDelay(delay_s):
            return "slow-san", "", {"delay": f"{delay_s:g}s"}
    return "witness-down", "", {}

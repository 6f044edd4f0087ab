"""Armed faults: any live fault, applied exactly at a cmdlet call or at a step of a migration.

The script or the agent waits at its breakpoint until the fault has taken effect. An agent sends no
heartbeats meanwhile, so the event loop that armed the fault must not be blocked.
"""

import asyncio
import contextlib
import inspect
import math
import random
import re
import time
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass
from pathlib import PureWindowsPath

from cli.errors import CliError, Inconclusive, UsageError
from cli.io.client import Client
from lab.errors import LabError
from lab.faults.api_clients import Cancel
from lab.faults.breakpoints import CALL, RETURN, Handler, Hit, Reply, listening
from lab.faults.interface import Fault
from lab.faults.live import LIVE_FAULTS, TargetKind, create_fault
from lab.faults.operations import CallFault, OperationFault
from lab.faults.roles import ROLES, resolve_targets
from lab.faults.script_names import GENERATED, has_random_name
from lab.home import LabRecord, read_record
from protocol.names import Step
from protocol.naming import same_name
from protocol.units import plural

STEPS = tuple(step.value for step in Step if step not in (Step.REQUEST, Step.ADMISSION))
"""The steps that run on nodes."""

CALL_NAME = re.compile(r"\w+-\w+|\.\w+")


@dataclass(frozen=True, slots=True)
class Trigger:
    """The `nth` call of a cmdlet, or the `nth` migration to reach a step, counted from 1."""

    at: str
    nth: int = 1
    line: int | None = None
    """Count only the calls from this line of a script."""

    script: str | None = None
    """Count only the calls from a file of this name, or with "" those from inline code."""

    after: bool = False
    """Fire when the call returns."""

    times: int = 1
    """The number of consecutive matches that fire."""

    def __post_init__(self) -> None:
        if not self.is_step and not CALL_NAME.fullmatch(self.at):
            raise UsageError(
                f"cannot arm a fault at {self.at!r}: expected a cmdlet such as Move-VM, or a "
                f"migration step from {STEPS[0]} to {STEPS[-1]}"
            )
        if self.is_step and (self.after or self.line is not None):
            raise UsageError(f"--after and --line apply to calls, and {self.at} is a step")

    @property
    def is_step(self) -> bool:
        return self.at.upper() in STEPS

    @property
    def point(self) -> str:
        if self.is_step:
            return self.at.upper()
        return RETURN if self.after else CALL

    def matches(self, hit: Hit) -> bool:
        if self.is_step:
            return True
        if self.script is not None and not self._is_own_file(hit["script"]):
            return False
        return same_name(hit["cmdlet"], self.at) and self.line in (None, hit["line"])

    def _is_own_file(self, script: str) -> bool:
        if self.script == GENERATED and has_random_name(script):
            return True
        return self.script == PureWindowsPath(script).name

    def __str__(self) -> str:
        if self.is_step:
            return f"at {self.point} ({Step(self.point).description}) of migration {self.nth}"
        on_line = "" if self.line is None else f" on line {self.line}"
        return f"{'after' if self.after else 'at'} call {self.nth} of {self.at}{on_line}"


@dataclass(slots=True)
class Matches:
    """How many calls or migrations a trigger has counted."""

    count: int = 0


@contextlib.asynccontextmanager
async def on_trigger(lab: LabRecord, trigger: Trigger, fire: Handler) -> AsyncIterator[Matches]:
    """During the block, call `fire` while the process that meets the trigger is held."""
    matches = Matches()

    async def handle(hit: Hit) -> Reply:
        if not trigger.matches(hit):
            return None
        matches.count += 1
        is_due = trigger.nth <= matches.count < trigger.nth + trigger.times
        return await fire(hit) if is_due else None

    async with listening(lab, [trigger.point], handle):
        yield matches


class ArmedFault:
    """A fault of `LIVE_FAULTS` with its trigger. Create it with `armed`."""

    def __init__(
        self,
        lab: LabRecord,
        name: str,
        target: str,
        trigger: Trigger | None,
        parameters: Mapping[str, object],
    ) -> None:
        self.name, self.trigger = name, trigger
        self.fired = asyncio.Event()
        self.matches = Matches()
        self._lab, self._parameters = lab, parameters
        self._row = LIVE_FAULTS[name]
        self._target = self._row.role or target
        self._faults: list[Fault] = []
        self._evidence: dict[str, str] = {}
        self.problem = ""
        self._firing = asyncio.Lock()
        if unknown := parameters.keys() - inspect.signature(self._row.make).parameters.keys():
            raise UsageError(f"{name} does not take {', '.join(sorted(unknown))}: leave it out")
        self._sample = self._row.make(lab, "", **parameters)

    def __str__(self) -> str:
        target = "" if self._row.role else self._target
        return " ".join(str(part) for part in (self.name, target, self.trigger) if part)

    @property
    def victims(self) -> tuple[str, ...]:
        return tuple(fault.victim for fault in self._faults if fault.victim)

    async def check(self) -> None:
        """Refuse a target or a trigger with which the fault could never act."""
        name, trigger = self.name, self.trigger
        if isinstance(self._sample, CallFault):
            if trigger is None or trigger.point != CALL or self._target:
                raise UsageError(f"{name} needs --at CMDLET, and takes no target and no --after")
        elif trigger is not None and trigger.times != 1:
            raise UsageError(f"{name} lasts until it is healed: leave out --times")
        if isinstance(self._sample, OperationFault) and trigger is not None and trigger.is_step:
            last = self._sample.points[-1]
            if last in STEPS and STEPS.index(trigger.point) > STEPS.index(last):
                raise UsageError(f"{trigger.point} is too late for {name}: use {last} or earlier")
        if not self._target and self._row.target_kind is not TargetKind.ALL:
            raise UsageError(
                f"{name} needs a target: name {self._row.target_kind.value}, or one of the roles "
                f"{', '.join(ROLES)}"
            )
        if self._target not in ROLES:
            await self._create_faults({})

    async def _create_faults(self, hit: Hit) -> list[Fault]:
        lab = read_record(self._lab.state_dir) or self._lab  # a restart changes the pids
        target, parameters = self._target, dict(self._parameters)
        victims: tuple[str, ...] = (target,)
        if target in ("source", "target") and target in hit:
            victims = (hit[target],)
        elif target in ROLES or (target and not isinstance(self._sample, OperationFault)):
            api = Client(",".join(coordinator.api for coordinator in lab.coordinators) or lab.api)
            victims = await resolve_targets(lab, target, api, random.Random())
        if isinstance(self._sample, Cancel) and "attempt" in hit:
            parameters["attempt"] = hit["attempt"]
        return [create_fault(lab, self.name, victim, **parameters) for victim in victims]

    async def apply(self, hit: Hit) -> None:
        for fault in await self._create_faults(hit):
            self._faults.append(fault)  # first, so that a partial fault is healed too
            await fault.apply()
            # The script may undo the fault, so take the evidence now if there is some already.
            with contextlib.suppress(Inconclusive):
                self._evidence[fault.victim] = await fault.verify()
        if time.time() > hit.get("held_until", math.inf):
            raise Inconclusive("the machine was so busy that the migration had gone on")
        self.fired.set()

    async def fire(self, hit: Hit) -> Reply:
        async with self._firing:
            try:
                if not self.fired.is_set():
                    await self.apply(hit)
            except (CliError, LabError, OSError) as error:
                self.problem = f"{self} could not be applied: {error}"
                self.fired.set()
                return None
        reply = {"fault": " ".join((self.name, *self.victims))}
        for fault in self._faults:
            if isinstance(fault, OperationFault):  # its own listener came too late for this hit
                reply.update(await fault.on_hit(hit) or {})
        return reply

    async def verify(self) -> str:
        """Return the evidence of the fault's effect. Raises Inconclusive if there is none."""
        async with self._firing:
            if self.problem:
                raise Inconclusive(self.problem)
        if self.trigger is not None and not self.fired.is_set():
            noun = "such migration" if self.trigger.is_step else "such call"
            raise Inconclusive(f"{self} never fired: it saw {plural(self.matches.count, noun)}")
        try:
            return "; ".join(
                [self._evidence.get(fault.victim) or await fault.verify() for fault in self._faults]
            )
        except Inconclusive as error:
            raise Inconclusive(f"{self} had no effect: {error}") from None

    async def end(self, *, heals: bool) -> None:
        """Heal the fault, or only let go of it. A lab that has stopped is never healed."""
        lab = read_record(self._lab.state_dir)
        for fault in reversed(self._faults):
            if heals and lab is not None and lab.is_running():
                await fault.heal()
                await fault.verify_healed()
            else:
                with contextlib.suppress(CliError, LabError, OSError):
                    await fault.abandon()


@contextlib.asynccontextmanager
async def armed(
    lab: LabRecord,
    name: str,
    target: str = "",
    trigger: Trigger | None = None,
    *,
    parameters: Mapping[str, object] | None = None,
    heals: bool = True,
) -> AsyncIterator[ArmedFault]:
    """Arm a fault for the duration of the block. Without a trigger, apply it at once.

    `parameters` are fields of the fault's class. Pass `heals=False` if the lab is removed next.
    """
    fault = ArmedFault(lab, name, target, trigger, parameters or {})
    await fault.check()
    try:
        if trigger is None:
            await fault.apply({})
            yield fault
        else:
            async with on_trigger(lab, trigger, fault.fire) as fault.matches:
                yield fault
    finally:
        await fault.end(heals=heals)

"""Armed faults: any live fault, applied exactly at a cmdlet call or at a step of a migration.

The script or the agent waits at its breakpoint until the fault has taken effect. An agent sends no
heartbeats meanwhile, so the event loop that armed the fault must not be blocked.
"""

import asyncio
import contextlib
import inspect
import math
import random
from collections.abc import AsyncIterator, Mapping

from cli.errors import CliError, Inconclusive, UsageError
from cli.io.client import Client
from lab.common.errors import LabError, UnknownNode
from lab.common.polling import Poll
from lab.faults.active import ActiveFaults
from lab.faults.api_clients import Cancel
from lab.faults.breakpoints import CALL, Hit, Reply
from lab.faults.effects import BlockedFile, Killed
from lab.faults.guests import GuestFault
from lab.faults.interface import Fault
from lab.faults.listing import Options
from lab.faults.live import LIVE_FAULTS, RELAY, TargetKind, create_fault
from lab.faults.network import LinkFault
from lab.faults.operations import CallFault, OperationFault
from lab.faults.options import OPTION_NAMES
from lab.faults.roles import ROLES, is_role, resolve_targets
from lab.faults.triggers import STEPS, Matches, Trigger, on_trigger
from lab.faults.vm_targets import VM_ALTERNATIVES, fetch_switch_targets, refuse_client, refuse_vm
from lab.faults.wires.faults import check_has_links
from lab.net.fabric.layout import SUPERVISED
from lab.process.home import LabRecord, read_record
from protocol.io.clock import boottime
from protocol.io.os_errors import in_words
from protocol.naming import resolve
from protocol.units import plural

WATCH_INTERVAL_S = 0.2
FAULT_ERRORS = (LabError, OSError)


class ArmedFault:
    """A fault of `LIVE_FAULTS` with its target and trigger.

    `parameters` are fields of the fault's class, and `options` are what the list shows.
    """

    def __init__(
        self,
        lab: LabRecord,
        name: str,
        target: str = "",
        trigger: Trigger | None = None,
        *,
        parameters: Mapping[str, object] | None = None,
        options: Options | None = None,
        seed: int | None = None,
    ) -> None:
        self.name = name
        self.trigger = trigger
        self.id = 0
        self.fired = asyncio.Event()
        self.ended = asyncio.Event()
        self.matches = Matches()
        self.problem = ""
        self.faults: list[Fault] = []
        self.evidence: dict[str, str] = {}
        """By victim."""

        self._active = ActiveFaults(lab)
        self._parameters = parameters or {}
        self._options = options or {}
        self._random = random.Random(seed)
        self._row = LIVE_FAULTS[name]
        self._target = self._row.role or target
        self._cycles: list[asyncio.Task[None]] = []
        self._changing = asyncio.Lock()
        if unknown := self._parameters.keys() - inspect.signature(self._row.make).parameters.keys():
            names = sorted(OPTION_NAMES.get(field, field) for field in unknown)
            raise UsageError(f"{name} does not take {', '.join(names)}: leave it out")
        self._sample = self._row.make(lab, "", **self._parameters)

    def __str__(self) -> str:
        target = "" if self._row.role else self._target
        return " ".join(str(part) for part in (self.name, target, self.trigger) if part)

    @property
    def victims(self) -> tuple[str, ...]:
        return tuple(fault.victim for fault in self.faults if fault.victim)

    @property
    def hosts(self) -> tuple[str, ...]:
        """The victims, with each group and each network replaced by its hosts."""
        if self.faults and self._row.target_kind is TargetKind.NETWORK:
            only = self._options.get("node")
            return (str(only),) if only else tuple(node.name for node in self._active.lab.nodes)
        return tuple(" ".join(self.victims).replace(",", " ").split())

    @property
    def needs_holder(self) -> bool:
        return self.trigger is not None or self._sample.needs_holder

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
        if self._active.lab.fabric == SUPERVISED and trigger is not None and not trigger.is_step:
            raise UsageError("a Compose lab does not see cmdlet calls: use a lab of hvlab up")
        if not self._target and self._row.needs_target:
            roles = f", or one of the roles {', '.join(ROLES)}" if self._row.takes_roles else ""
            raise UsageError(f"{name} needs a target: name {self._row.target_kind.value}{roles}")
        # A role's node and a VM may not exist before the trigger.
        if not is_role(self._target) and self._row.target_kind is not TargetKind.VM:
            await self._create_faults({})
        elif trigger is not None and self._row.needs == RELAY:
            check_has_links(self._active.lab)

    async def _find_victims(self, lab: LabRecord, hit: Hit) -> tuple[str, ...]:
        target = self._target
        kind = self._row.target_kind
        if not target or kind is TargetKind.NETWORK:
            return (target,)
        takes_other_names = kind is TargetKind.GROUPS or isinstance(self._sample, OperationFault)
        if takes_other_names and not is_role(target):
            return (target,)
        if self._row.takes_roles and target in ("source", "target") and target in hit:
            return (hit[target],)
        api = Client(",".join(coordinator.api for coordinator in lab.coordinators) or lab.api)
        if kind is TargetKind.VM:
            try:
                return ((await api.vm(target))["name"],)
            except CliError:
                refuse_client(lab, self.name, target)
                raise
        if not self._row.role and any(program.name == target for program in lab.programs):
            return (target,)  # also a lone coordinator, which does not lead while it is paused
        if isinstance(self._sample, LinkFault) and not is_role(target):
            try:
                vms = await fetch_switch_targets(lab, [target])
            except UnknownNode as error:  # these commands exit with 1 for a wrong target
                raise LabError(str(error)) from error
            if vms:
                return (resolve(target, vms),)
        if self.name in VM_ALTERNATIVES and not is_role(target) and target != "coordinator":
            await refuse_vm(lab, self.name, target)
        refuse_client(lab, self.name, target)
        victims = await resolve_targets(lab, target, api, self._random)
        return (",".join(victims),) if kind is TargetKind.GROUPS else victims

    async def _create_faults(self, hit: Hit) -> list[Fault]:
        lab = self._active.lab
        lab = read_record(lab.state_dir) or lab  # a restart changes the pids
        parameters = dict(self._parameters)
        if isinstance(self._sample, Cancel) and "attempt" in hit:
            parameters["attempt"] = hit["attempt"]
        victims = await self._find_victims(lab, hit)
        faults = [create_fault(lab, self.name, victim, **parameters) for victim in victims]
        for fault in faults:
            if isinstance(fault, LinkFault):
                await fault.find_vms()
            elif isinstance(fault, GuestFault):
                await fault.find_vm()
            fault.check()
        return faults

    async def _apply(self, hit: Hit) -> None:
        self.faults = await self._create_faults(hit)
        await self._active.apply(self.id, self.faults, ",".join(self.victims))
        held = (fault for fault in self.faults if fault.needs_holder)
        self._cycles = [asyncio.create_task(self._repeat_cycles(fault)) for fault in held]
        await self._take_evidence()  # now, because a script may undo the fault
        if boottime() > hit.get("held_until_s", math.inf):
            raise Inconclusive("the machine was so busy that the migration had gone on")
        self.fired.set()

    async def _repeat_cycles(self, fault: Fault) -> None:
        try:
            while not fault.ending.is_set():
                await fault.cycle(self._active, self.id)
        except FAULT_ERRORS as error:
            self.problem = f"{self} ended early: {in_words(error)}"

    async def _take_evidence(self) -> None:
        for fault in self.faults:
            if fault.needs_holder or fault.victim not in self.evidence:
                with contextlib.suppress(Inconclusive):
                    self.evidence[fault.victim] = await fault.verify()

    async def fire(self, hit: Hit) -> Reply:
        async with self._changing:
            if self.ended.is_set():
                return None
            try:
                if not self.fired.is_set():
                    await self._apply(hit)
            except FAULT_ERRORS as error:
                self.problem = f"{self} could not be applied: {in_words(error)}"
                self.fired.set()
                return None
        reply = {"fault": " ".join((self.name, *self.victims))}
        for fault in self.faults:
            if isinstance(fault, OperationFault):  # its own listener came too late for this hit
                reply.update(await fault.on_hit(hit) or {})
        return reply

    async def verify(self) -> str:
        """Return the evidence of the fault's effect. Raises Inconclusive if there is none."""
        evidence = await self._verify_applied()
        waits_for = self._sample.waits_for
        if waits_for and not await self._active.has_hit(self.id):
            raise Inconclusive(f"{self} had no effect: it hit no {waits_for}")
        return evidence

    async def _verify_applied(self) -> str:
        async with self._changing:
            if self.problem:
                raise Inconclusive(self.problem)
        if self.trigger is not None and not self.fired.is_set():
            noun = "such migration" if self.trigger.is_step else "such call"
            raise Inconclusive(f"{self} never fired: it saw {plural(self.matches.count, noun)}")
        await self._take_evidence()
        try:
            return "; ".join(
                [self.evidence.get(fault.victim) or await fault.verify() for fault in self.faults]
            )
        except Inconclusive as error:
            raise Inconclusive(f"{self} had no effect: {error}") from None

    async def end(self, *, heals: bool) -> None:
        """Heal the fault, or only let go of it. A lab that has stopped is never healed."""
        heals = heals and self._is_lab_running()
        async with self._changing:
            if self.ended.is_set():
                return
            try:
                await self._end(heals=heals)
            except FAULT_ERRORS:
                if heals:
                    raise
            finally:
                self.ended.set()

    async def _end(self, *, heals: bool) -> None:
        for fault in self.faults:
            fault.ending.set()
        try:
            await asyncio.gather(*self._cycles)
            for fault in reversed(self.faults):
                await fault.close(heals=heals)
            # No program is started in a lab that is about to be removed.
            await self._active.undo(
                lambda fault, effect: (
                    fault.id == self.id and (heals or not isinstance(effect, Killed | BlockedFile))
                )
            )
        finally:
            await self._active.release(self.id)

    def _is_lab_running(self) -> bool:
        lab = read_record(self._active.lab.state_dir)
        return lab is not None and lab.is_running()

    async def heal_early(self) -> None:
        """Heal the fault while it is still held. `verify` reports a failure."""
        try:
            await self._take_evidence()
            await self.end(heals=True)
        except FAULT_ERRORS as error:
            self.problem = f"{self} could not be healed: {in_words(error)}"

    async def _end_on_request(self) -> None:
        """End when another process heals the fault through the list, or the lab stops."""
        was_running = self._is_lab_running()
        async for _ in Poll(math.inf, WATCH_INTERVAL_S):
            with contextlib.suppress(*FAULT_ERRORS):
                listed = self._active.stored().find(self.id)
                if listed is None or (listed.is_ending and listed.holder is not None):
                    break
                if was_running and not self._is_lab_running():
                    break
        await self.heal_early()

    async def _reserve(self) -> None:
        await self.check()
        self.id = await self._active.reserve(self.name, self._target, self._options)

    async def inject(self, *, verifies: bool = True) -> str:
        """Apply a fault that needs no holder, leave it listed, and verify that it is in place."""
        assert not self.needs_holder
        await self._reserve()
        try:
            await self._apply({})
            return await self._verify_applied() if verifies else ""
        except BaseException:
            await self.end(heals=True)
            raise

    @contextlib.asynccontextmanager
    async def held(self, *, heals: bool = True) -> AsyncIterator["ArmedFault"]:
        """Arm the fault for the duration of the block. Without a trigger, apply it at once.

        Pass `heals=False` if the lab is removed next.
        """
        await self._reserve()
        watching = asyncio.create_task(self._end_on_request())
        try:
            if self.trigger is None:
                async with self._changing:
                    await self._apply({})
                yield self
            else:
                async with on_trigger(self._active.lab, self.trigger, self.fire) as self.matches:
                    yield self
        finally:
            try:
                await self.end(heals=heals)
            finally:
                watching.cancel()
                await asyncio.wait([watching])


def armed(
    lab: LabRecord,
    name: str,
    target: str = "",
    trigger: Trigger | None = None,
    *,
    parameters: Mapping[str, object] | None = None,
    heals: bool = True,
) -> contextlib.AbstractAsyncContextManager[ArmedFault]:
    """Create a fault, and hold it for the duration of the block."""
    return ArmedFault(lab, name, target, trigger, parameters=parameters).held(heals=heals)

"""A lab's one list of active faults, through which every fault is applied and healed.

The list is `faults.json` in the lab's folder, so all processes share it. It describes running
programs, and is discarded when the whole lab starts again.
"""

import asyncio
import contextlib
import json
import os
from collections.abc import AsyncIterator, Callable, Collection, Sequence
from functools import partial

from cli.errors import Inconclusive
from lab.common.errors import LabError
from lab.common.polling import Poll
from lab.faults import healing
from lab.faults.effects import BlockedFile, Effect, Killed, Paused
from lab.faults.hits import counted_hits, has_hit_locally
from lab.faults.interface import Fault
from lab.faults.listing import ListedFault, Listing, Options
from lab.faults.observing import LOCAL_KINDS, SAN_KINDS, local_effects, san_effects
from lab.faults.process_ops import operations_for
from lab.faults.scope import HealScope
from lab.net.fabric.client_registry import cuts_of_ended_clients
from lab.net.fabric.cuts import Cut
from lab.process.home import FAULT_LIST, LabRecord, find_record, locked
from lab.process.procfs import Process, boot_id, is_running, stat
from lab.topology.constants import SAN
from protocol.io.atomic_file import SHARED_MODE, replace_file
from protocol.io.clock import boottime, wall_offset_s

LOCK_TIMEOUT_S = 60.0
HOLDER_TIMEOUT_S = 120.0
POLL_INTERVAL_S = 0.01


class ActiveFaults:
    """One process's access to the list. `lab` is the record as last read."""

    def __init__(self, lab: LabRecord) -> None:
        self.lab = lab
        self._path = lab.state_dir / FAULT_LIST

    def stored(self) -> Listing:
        """Return the list without comparing it with the lab."""
        try:
            return Listing.load(json.loads(self._path.read_text(encoding="utf-8")))
        except FileNotFoundError:
            return Listing()
        except (ValueError, KeyError, TypeError) as error:
            raise LabError(
                f"cannot read {self._path} ({error}): delete it, and hvlab detects the faults again"
            ) from error

    async def current(self) -> Listing:
        """Return the list, after comparing it with the lab."""
        async with self._edit(asks_san=True) as listing:
            await self._note_hits(listing)
            return listing

    async def has_hit(self, fault_id: int) -> bool:
        """Return whether anything has met the effects of a fault, which may have ended."""
        return fault_id not in self.stored().missed or fault_id not in (await self.current()).missed

    async def _note_hits(self, listing: Listing) -> None:
        listing.note_hits(partial(has_hit_locally, self.lab))
        waiting = [fault for fault in listing.faults if fault.id in listing.missed]
        effects = [effect for fault in waiting for effect in fault.effects]
        hits = await counted_hits(self.lab, effects)
        listing.note_hits(lambda effect: effect in hits)

    # ---- injecting

    async def inject(
        self, name: str, target: str, faults: Sequence[Fault], options: Options | None = None
    ) -> int:
        """Apply faults that need no holder as one entry, and return its id."""
        for fault in faults:
            fault.check()
        async with self._edit() as listing:
            listed = listing.add(name, target, options or {})
            await self._apply(listing, listed, faults)
        return listed.id

    async def reserve(self, name: str, target: str, options: Options) -> int:
        """List a fault that this process holds, and return its id."""
        async with self._edit() as listing:
            listed = listing.add(name, target, options)
            listed.holder = _own_process()
            if "at" in options:
                listing.expect_hit(listed)
        return listed.id

    async def apply(self, fault_id: int, faults: Sequence[Fault], target: str = "") -> None:
        """Apply faults under a reserved id. `target` replaces the role that chose them."""
        async with self._edit() as listing:
            listed = listing.find(fault_id)
            if listed is None:
                raise LabError(f"fault {fault_id} is no longer listed: inject it again")
            listed.target = target or listed.target
            await self._apply(listing, listed, faults)
            if not any(fault.needs_holder for fault in faults):
                listed.holder = None

    async def release(self, fault_id: int) -> None:
        """Stop holding a fault. Its effects stay, and stay listed."""
        async with self._edit() as listing:
            if listed := listing.find(fault_id):
                listed.holder = None

    async def _apply(self, listing: Listing, listed: ListedFault, faults: Sequence[Fault]) -> None:
        await self._note_hits(listing)
        is_new = listed.since is None
        for fault in faults:
            began_at = boottime()
            fault.lab = self.lab
            applying = asyncio.ensure_future(fault.apply())
            try:
                await asyncio.shield(applying)
            finally:
                await applying  # after Ctrl-C too, so that its effects can be healed
                listing.activate(listed, fault.effects(), began_at)
        if is_new and listed.effects:
            listing.expect_hit(listed)
        elif is_new:
            listing.missed.pop(listed.id, None)  # such a fault has the evidence itself
        listing.note_hits(partial(has_hit_locally, self.lab))

    # ---- healing

    async def heal(self, ids: Collection[int] | None = None) -> list[ListedFault]:
        """Heal these faults, or all. Return those that had not ended already."""
        async with self._edit(asks_san=ids is None) as listing:
            for fault_id in ids or ():
                if not 1 <= fault_id <= listing.last_id:
                    raise LabError(f"there is no fault {fault_id}: see hvlab fault list")
            chosen = [fault for fault in listing.faults if ids is None or fault.id in ids]
            for fault in chosen:
                fault.is_ending = True
        chosen_ids = {fault.id for fault in chosen}
        await self._wait_for_holders(chosen_ids)
        await self.undo(lambda fault, _effect: fault.id in chosen_ids)
        return chosen

    async def undo(self, selects: Callable[[ListedFault, Effect], bool]) -> None:
        """Undo the selected effects. A fault keeps its other effects."""
        async with self._edit() as listing:
            await self._note_hits(listing)
            selected = [
                effect
                for fault in listing.faults
                for effect in fault.effects
                if selects(fault, effect)
            ]
            remaining = [
                effect
                for fault in listing.faults
                for effect in fault.effects
                if not selects(fault, effect)
            ]
            # A paused SAN cannot be told to heal a path.
            selected.sort(key=lambda effect: not isinstance(effect, Paused))
            await healing.undo(self.lab, selected, remaining)
            # A kill stays listed until its program is seen to run.
            listing.take(
                lambda fault, effect: selects(fault, effect) and not isinstance(effect, Killed)
            )
        if programs := _programs_to_restart(selected, listing):
            await self._restart(programs)

    async def heal_within(self, scope: HealScope) -> tuple[bool, list[ListedFault]]:
        """Heal a host's links. Return whether any had a fault, and what still affects the host."""
        before = (await self.current()).faults
        had_fault = any(
            scope.selects(fault, effect) for fault in before for effect in fault.effects
        )
        await self.undo(scope.selects)
        return had_fault, list(filter(scope.is_affected_by, self.stored().faults))

    async def revive(self, operation: str, program: str) -> tuple[Process, ...]:
        """`restart` or `resume` a program, whatever stopped it. Return its processes."""
        run = operations_for(self.lab)[operation]
        if operation == "restart" and program == SAN:
            async with self._edit() as listing:  # or the SAN could be seen without its faults
                processes = await run(self.lab, SAN, False)
                await healing.reapply_to_san(self.lab, listing.effects)
        else:
            processes = await run(self.lab, program, False)
        async with self._edit():
            return processes

    async def _restart(self, programs: Collection[str]) -> None:
        """Restart without the lock, which would hold other faults up for seconds."""
        restart = operations_for(self.lab)["restart"]
        if SAN in programs:
            await self.revive("restart", SAN)
        # An etcd member is ready only once a majority runs, and coordinators need etcd.
        for records in (self.lab.stores, (*self.lab.coordinators, *self.lab.nodes)):
            starts = [
                restart(self.lab, record.name, False)
                for record in records
                if record.name in programs
            ]
            for result in await asyncio.gather(*starts, return_exceptions=True):
                if isinstance(result, BaseException):
                    raise result
        async with self._edit() as listing:
            for program in programs:
                if Killed(program) in listing.effects:
                    raise Inconclusive(f"{program} exited after it was restarted")

    async def _wait_for_holders(self, ids: Collection[int]) -> None:
        async for _ in Poll(HOLDER_TIMEOUT_S):
            held = [
                (fault, fault.holder.pid)
                for fault in self.stored().faults
                if fault.id in ids and fault.holder is not None and is_running(fault.holder)
            ]
            if not held:
                return
        fault, pid = held[0]
        raise Inconclusive(f"process {pid} still holds {fault}: end it, and heal the fault again")

    # ---- the file

    @contextlib.asynccontextmanager
    async def _edit(self, *, asks_san: bool = False) -> AsyncIterator[Listing]:
        """Yield the reconciled list under its lock, and store it however the block ends."""
        async with self._locked():
            self.lab = find_record(self.lab.state_dir) or self.lab
            if self.lab.boot_id != boot_id():
                self.lab = self.lab.without_processes()
            listing = self.stored()
            listing.wall_offset_s = wall_offset_s()
            before = json.dumps(listing.dump())
            for fault in listing.faults:
                if fault.holder is not None and not is_running(fault.holder):
                    fault.holder = None
            cuts = [effect for effect in listing.effects if isinstance(effect, Cut)]
            if cuts_of_ended_clients(self.lab.state_dir, cuts):
                await self._note_hits(listing)  # while these are still listed
            listing.reconcile(LOCAL_KINDS, list(local_effects(self.lab)), boottime())
            if asks_san and (observed := await san_effects(self.lab)) is not None:
                listing.reconcile(SAN_KINDS, observed, boottime())
            listing.prune(boottime())
            try:
                yield listing
            finally:
                listing.prune(boottime())
                if (text := json.dumps(listing.dump())) != before:
                    replace_file(self._path, text, mode=SHARED_MODE, is_durable=False)

    @contextlib.asynccontextmanager
    async def _locked(self) -> AsyncIterator[None]:
        """Poll for the lock, because another task of this event loop may hold it."""
        async for _ in Poll(LOCK_TIMEOUT_S, POLL_INTERVAL_S):
            with locked(self._path.with_suffix(".lock"), wait=False) as is_ours:
                if is_ours:
                    yield
                    return
        raise LabError(
            f"another command has been changing the faults for {LOCK_TIMEOUT_S:g} s: end it first"
        )


def _own_process() -> Process:
    status = stat(os.getpid())
    assert status is not None
    return status.process


def _programs_to_restart(ended: Sequence[Effect], listing: Listing) -> set[str]:
    crashed = [effect for fault in listing.faults if fault.is_detected for effect in fault.effects]
    programs = set()
    for effect in ended:
        match effect:
            case Killed(program):
                programs.add(program)
            case BlockedFile(node, is_fatal=True) if Killed(node) in crashed:
                programs.add(node)
    return programs

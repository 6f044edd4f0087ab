"""Faults of the live migrations that a call starts."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import ClassVar, Self

from lab.faults.triggers import Trigger
from protocol.client.calls import Call
from protocol.event_ids import EventId
from protocol.migration_options import RATE_BYTES_PER_S_MIN
from protocol.names import Step
from windows.rehearsal.faults.case import Case
from windows.rehearsal.faults.injector import Injector
from windows.rehearsal.labs import SLOW_IN_USE_BYTES
from windows.rehearsal.run import Run
from windows.rehearsal.snapshot import Row

CRAWL_LEASES = 1.5
"""How long a slow migration takes in real time."""


def migrations_of(clean: Run, call: Call) -> dict[int, Row]:
    """Return the first event of each migration that a call has started, by its place in the run."""
    if not call.changes:
        return {}
    starts = enumerate(clean.events_of(EventId.MIGRATION_STARTED), start=1)
    return {number: event for number, event in starts if clean.cause_of(event) is call}


class AtMigration(Case):
    unfit = "the script migrates no VM"


class MigrationFails(AtMigration):
    fault = "migration-fails"
    summary = "all live migrations fail, starting at {call}"
    advice = "Check that the VMs have moved before you go on, and stop if one has not."

    @classmethod
    def at_call(cls, clean: Run, call: Call) -> Iterator[Self]:
        if migrations_of(clean, call):
            yield cls(call=call)

    async def arm(self, injector: Injector) -> None:
        await injector.arm("migration-fails", "", self.trigger)


@dataclass(frozen=True, kw_only=True)
class MigrationCrawls(AtMigration):
    fault = "migration-crawls"
    summary = "a live migration takes ten minutes after {call}"
    advice = "Wait until the VMs have moved, not for a fixed time."

    sent_bytes: int = 0
    """What the migration of `vm` has sent in the clean run."""

    @classmethod
    def at_call(cls, clean: Run, call: Call) -> Iterator[Self]:
        for event in migrations_of(clean, call).values():
            sent_bytes = clean.sent_bytes.get(event["attempt"], 0)
            yield cls(call=call, vm=event["vm"], sent_bytes=sent_bytes)

    async def arm(self, injector: Injector) -> None:
        crawl_s = CRAWL_LEASES * injector.topology.clocks.grant_s
        size_bytes = max(self.sent_bytes, SLOW_IN_USE_BYTES)
        rate = max(RATE_BYTES_PER_S_MIN, round(size_bytes / crawl_s))
        await injector.arm("migration-crawls", self.vm, self.trigger, rate_bytes_per_s=rate)

    @property
    def slow_vm(self) -> str:
        return self.vm


@dataclass(frozen=True, kw_only=True)
class NodeDies(AtMigration):
    """One end of a migration loses power during the copy."""

    advice = "After a failed move, read where the VM is and which nodes are up before you go on."
    role: ClassVar[str]

    migration: int = 0
    """Which live migration of the run it is."""

    @classmethod
    def at_call(cls, clean: Run, call: Call) -> Iterator[Self]:
        for number, start in migrations_of(clean, call).items():
            commits = clean.events_of(EventId.MIGRATION_COMMITTED)
            targets = [event["node"] for event in commits if event["attempt"] == start["attempt"]]
            # A script cannot be blamed for what follows the death of its own machine.
            own_nodes = {call.node, clean.script_node}
            role = "source" if own_nodes.intersection(targets) else "target"
            if cls.role == role and not (role == "source" and start["node"] in own_nodes):
                yield cls(call=call, migration=number)

    @classmethod
    def family(cls) -> type[Case]:
        return TargetDies

    async def arm(self, injector: Injector) -> None:
        await injector.arm("kill", self.role, Trigger(Step.FIRST_ROUND.value, self.migration))


class TargetDies(NodeDies):
    fault = "target-dies"
    summary = "the target of a live migration dies during {call}"
    role = "target"


class SourceDies(NodeDies):
    fault = "source-dies"
    summary = "the source of a live migration dies during {call}"
    role = "source"

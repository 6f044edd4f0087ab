"""Migrate one VM between two nodes of a real lab and measure each migration from outside."""

import contextlib
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Self

from cli.errors import Declined, ShellError
from lab.bench.flushing import flush_s
from lab.bench.loads import Load
from lab.bench.migration.comparisons import Case
from lab.bench.probe import Probe
from lab.cluster import Cluster, running, topology_of
from lab.deploy.launch import Programs
from lab.errors import LabError
from lab.home import Home
from lab.polling import until
from protocol.names import PAGE_BYTES, Step
from protocol.units import exact_size

NODES = ("node1", "node2")
VM = "bench"
ROOM = 256 << 20
COMMITTED = 20418
"""The event id of a migration's commit."""

CREATED_WITHIN_S, ENDED_WITHIN_S, CANCELLED_WITHIN_S = 120.0, 60.0, 10.0
ASKED_EVERY_S = 0.1
"""Poll rarely, because each request takes CPU time from the migration."""


class NotAvailable(LabError):
    """The case cannot be measured on this machine; the message gives the reason."""


class Stuck(NotAvailable):
    """A migration could neither finish nor be cancelled, so its lab is unusable."""


@dataclass(frozen=True, slots=True)
class Measured:
    """The measurements of one hvlab or QEMU migration. Unavailable values are None or empty.

    `total_s` runs from when the target's memory is populated until the guest runs there with all
    its pages; `prepare_s` precedes it and `clean_s` follows it. `gap_s` is the pause that the
    guest's heartbeats show. `flush_s` is the latency of a commit-sized disk flush just afterwards.
    `stolen_share` is the share of CPU steal time during the migration.
    """

    total_s: float
    blackout_s: float
    cpu_s: float
    wire_bytes: int
    memory_bytes: int
    prepare_s: float | None = None
    clean_s: float = 0.0
    gap_s: float | None = None
    parts: dict[str, float] = field(default_factory=dict)
    rounds: list[dict[str, Any]] = field(default_factory=list)
    predicted: dict[str, Any] | None = None
    over_bytes: dict[str, int] = field(default_factory=dict)
    verified: bool | None = None
    reason: str = ""
    flush_s: float = 0.0
    stolen_share: float = 0.0

    @property
    def whole_s(self) -> float:
        """The time from the request to the end of the attempt, which is what a prediction
        covers.
        """
        return self.total_s + (self.prepare_s or 0.0) + self.clean_s

    @property
    def most_over_mib(self) -> float:
        """The larger of the two agents' memory overheads, excluding the VM's memory."""
        return max(self.over_bytes.values()) / (1 << 20)

    @property
    def cpu_s_per_gib(self) -> float:
        return self.cpu_s * (1 << 30) / self.memory_bytes

    @property
    def goodput_bytes_per_s(self) -> float:
        """The goodput of round 0."""
        if not self.rounds or not self.rounds[0]["seconds"]:
            return self.memory_bytes / self.total_s
        return float(self.rounds[0]["pages"] * PAGE_BYTES / self.rounds[0]["seconds"])

    @property
    def later_bytes(self) -> int:
        """The bytes sent after round 0."""
        return sum(row["wire_bytes"] for row in self.rounds[1:])

    @property
    def later_page_bytes(self) -> int:
        """The uncompressed size of the pages sent after round 0."""
        return sum(row["pages"] * PAGE_BYTES for row in self.rounds[1:])


@dataclass
class Field:
    """A two-node lab with at most one VM, which runs the current case's workload."""

    cluster: Cluster
    memory_bytes: int
    load: Load | None = None
    slow: dict[str, float] = field(default_factory=dict)

    async def clear(self) -> None:
        """Delete the VM so that it does not disturb the next measurement."""
        if self.load is not None:
            await self._stopped()
            await self.cluster.api.delete(f"/vms/{VM}")
            self.load = None

    async def prepare(self, load: Load) -> None:
        """Create a VM with `load` unless it already exists."""
        if self.load != load:
            await self.clear()
            self.load = load
            workload = load.workload(self.memory_bytes)
            await self.cluster.create(
                VM,
                str(self.memory_bytes),
                NODES[0],
                workload,
                load.fill,
                within_s=CREATED_WITHIN_S,
            )

    async def migrated(self, case: Case) -> Measured:
        """Run and measure one migration.

        Raise NotAvailable if it is refused or does not complete.
        """
        await self.prepare(case.load)
        here = (await self.cluster.vm(VM))["node"]
        there = next(node for node in NODES if node != here)
        if case.asked_before:
            body = {"to": there, "policy": case.policy, **case.travel}
            await self.cluster.api.post(f"/vms/{VM}/estimate", body)
        probe = Probe(self.cluster.lab, self.memory_bytes, here, there, case.load.writes)
        with probe:
            attempt = await self._begun(case, there)
            record = await self._ended(attempt)
            if case.load.writes and record["outcome"] == "completed":
                await self.cluster.online(VM, off=here)
        if record["outcome"] != "completed":
            raise NotAvailable(f"The migration ended as {record['outcome']}: {record['reason']}")
        done_s = await self._done_s(record)
        flushed_s = flush_s(self.cluster.lab.state_dir)
        return _measured(record, probe, self.memory_bytes, done_s, flushed_s)

    async def _done_s(self, record: dict[str, Any]) -> float:
        """Return the time from the request until the guest runs with all its memory.

        That is just after the commit, except for post-copy, whose last round starts there.
        """
        pull_s = 0.0
        if Step.PULL.value in record["steps"]:
            pull_s = record["rounds"][-1]["seconds"]
        for event in await self.cluster.api.get("/log", id=str(COMMITTED), limit=10):
            if event["attempt"] == record["attempt"]:
                resume_s = record["blackout"].get("resume", 0.0)
                return float(event["at"] - record["asked_at"] + resume_s + pull_s)
        return float(record["total_s"])

    async def _begun(self, case: Case, there: str) -> int:
        body = {"to": there, "policy": case.policy, "verify": case.verify, **case.travel}
        try:
            return int((await self.cluster.api.post(f"/vms/{VM}/migrate", body))["attempt"])
        except Declined as declined:
            raise NotAvailable(str(declined)) from None

    async def _ended(self, attempt: int) -> dict[str, Any]:
        try:
            return await self.cluster.ended(attempt, ENDED_WITHIN_S, ASKED_EVERY_S)
        except LabError:
            with contextlib.suppress(ShellError):
                await self.cluster.api.post(f"/attempts/{attempt}/cancel", {})
            words = f"The migration did not finish within {ENDED_WITHIN_S:g} s"
            try:
                await self.cluster.ended(attempt, CANCELLED_WITHIN_S)
            except LabError:
                raise Stuck(f"{words} and could not be cancelled.") from None
            raise NotAvailable(f"{words} and was cancelled.") from None

    async def _stopped(self) -> None:
        await self.cluster.api.post(f"/vms/{VM}/stop", {})

        async def look() -> bool | None:
            return True if (await self.cluster.vm(VM))["state"] == "Offline" else None

        await until(f"{VM} did not stop", look)


class Ground:
    """Starts a `MigrationLab` on demand, and again after `stop`."""

    def __init__(
        self,
        memory_bytes: int,
        folder: Path,
        programs: Programs | None = None,
        *,
        kept: bool = False,
    ) -> None:
        """Size each node for a VM of `memory_bytes`, and with `kept` for its cached memory image
        too.
        """
        self.memory_bytes = memory_bytes
        self._folder = folder
        self._programs = programs
        self._kept = kept
        self._open = contextlib.AsyncExitStack()
        self._field: Field | None = None

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exc: object) -> None:
        await self.leave()

    async def field(self) -> Field:
        if self._field is None:
            memory = exact_size(self.memory_bytes + ROOM)
            kept = exact_size(self.memory_bytes) if self._kept else ""
            topology = topology_of(len(NODES), memory=memory, delay="1s", kept=kept)
            lab = running(topology, Home(self._folder / "home"), self._programs)
            self._field = Field(await self._open.enter_async_context(lab), self.memory_bytes)
        return self._field

    async def leave(self) -> None:
        """Stop the lab, whatever its state."""
        self._field = None
        await self._open.aclose()

    async def clear(self) -> None:
        if self._field is not None:
            await self._field.clear()

    async def migrated(self, case: Case) -> Measured:
        try:
            return await (await self.field()).migrated(case)
        except (LabError, ShellError) as error:
            await self.leave()  # leftovers would disturb the next case
            if isinstance(error, NotAvailable):
                raise
            raise NotAvailable(str(error)) from error


def _measured(
    record: dict[str, Any], probe: Probe, memory_bytes: int, done_s: float, flushed_s: float
) -> Measured:
    return Measured(
        total_s=done_s - probe.prepare_s,
        blackout_s=record["blackout_s"] or 0.0,
        cpu_s=probe.cpu_used_s(probe.began_s + done_s),
        wire_bytes=record["wire_bytes"],
        memory_bytes=memory_bytes,
        prepare_s=probe.prepare_s,
        clean_s=record["total_s"] - done_s,
        gap_s=probe.gap_s,
        flush_s=flushed_s,
        parts=record["blackout"],
        rounds=record["rounds"],
        predicted=record["predicted"],
        over_bytes=dict(probe.over_bytes),
        verified=record["verified"],
        reason=record["reason"],
    )

"""A simulated lab for tests of the `why` explanations."""

from collections.abc import Mapping
from typing import Any

from coordinator.migration.migrate_request import MigrateVm
from coordinator.status.io import from_status
from coordinator.status.snapshot import StatusSnapshot
from coordinator.vms.create_request import CreateVm
from coordinator.why.attempts import explain_attempt
from coordinator.why.causes import Answer
from coordinator.why.vms import explain_vm
from lab.verify.simulation.cluster import SimCluster, SimConfig
from lab.verify.simulation.guest import wave_vm
from protocol.names import NodeName, Priority, Timing, Verify, VmName

ONE, TWO, THREE = NodeName("node1"), NodeName("node2"), NodeName("node3")
SQL, WEB = VmName("sql01"), VmName("web01")
Record = dict[str, Any]


class AskedLab:
    """Three nodes; a guest on node1 dirties `writes` pages/s and the link carries 40."""

    def __init__(self, writes: int = 5, pages: int = 16, **made_of: Any) -> None:
        self.cluster = SimCluster(3, SimConfig(timing=Timing(1.0, 3), **made_of))
        self.cluster.start()
        self.create(SQL, ONE, writes, pages)

    def create(self, vm: VmName, node: NodeName, writes: int = 5, pages: int = 16) -> None:
        self.cluster.submit(CreateVm(vm, wave_vm(writes, pages=pages), node, start=True))
        self.cluster.run(3.0)

    def migrate(
        self, vm: VmName = SQL, to: NodeName = TWO, policy: str = "2008r2", *, waits: bool = False
    ) -> None:
        priority = Priority.HIGH if waits else None
        self.cluster.submit(MigrateVm(vm, to, policy, Verify.OFF, (), priority))

    def run(self, seconds: float) -> None:
        self.cluster.run(seconds)

    # ---- what the coordinator knows

    @property
    def snapshot(self) -> StatusSnapshot:
        process = self.cluster.coordinators[self.cluster.leader].process
        assert process is not None
        return process.core.snapshot()

    @property
    def records(self) -> list[Record]:
        return list(self.snapshot.attempts)

    @property
    def log(self) -> list[Record]:
        return [from_status.event(row) for row in self.cluster.store.range("event/")]

    def why(self, attempt: int, **changed: Any) -> dict[str, Answer]:
        """Return the answers by topic, with `changed` overriding fields of the record."""
        records = self.records
        record = {
            **next(candidate for candidate in records if candidate["attempt"] == attempt),
            **changed,
        }
        since, until = record["asked_at"] - record["queued_s"], record["ended_at"] or float("inf")
        log = [event for event in self.log if since - 0.001 <= event["at"] <= until]
        return by_question(explain_attempt(record, records, log)[1])

    def why_vm(self, name: VmName = SQL) -> dict[str, Answer]:
        picture = self.snapshot
        vm = named(picture.vms, name)
        node = named(picture.nodes, vm["node"])
        now = self.cluster.world.now
        return by_question(explain_vm(vm, node, self.records, self.log, now)[1])


def named(rows: tuple[Record, ...], name: str) -> Mapping[str, Any]:
    return next(row for row in rows if row["name"] == name)


def by_question(answers: tuple[Answer, ...]) -> dict[str, Answer]:
    return {answer.about: answer for answer in answers}

"""Provide the VMs of a case in a real lab, and measure a migration from outside."""

import asyncio
import contextlib
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any, Self

from cli.errors import CliError, RequestRefused
from lab.bench.experiment.actions import STORAGE_MOVE
from lab.bench.experiment.case import Case
from lab.bench.experiment.effects import missed_write_rate, unused_options
from lab.bench.experiment.filled_disks import import_filled_disks
from lab.bench.experiment.probe import Probe
from lab.common.errors import LabError, NotEmulated
from lab.common.polling import until
from lab.deploy.cluster import ANY_PORT, Cluster, make_topology, running_cluster
from lab.deploy.launch import Programs
from lab.net.fabric.layout import Fabric
from lab.process.home import Home
from lab.process.procfs import cpu_times
from lab.topology.topology import Topology
from protocol import migration_times
from protocol.api.attempts import Attempt, Predicted, Round
from protocol.event_ids import EventId
from protocol.names import Step
from protocol.timestamps import steady_at
from protocol.units import exact_size

NODES = ("node1", "node2")
VM = "bench"
HEADROOM_BYTES = 256 << 20

CREATE_TIMEOUT_S, MIGRATION_TIMEOUT_S = 120.0, 60.0
POLL_INTERVAL_S = 0.1
"""Poll rarely, because each request takes CPU time from the migration."""

SETTLE_S = 0.5
"""A request that Ctrl-C has cut off may still create a VM or start its migration."""


class NotAvailable(LabError):
    """The case cannot be measured on this machine; the message gives the reason."""


@dataclass(frozen=True, slots=True)
class Place:
    """Where a case's VMs start and go. Their files are on the first volume."""

    source: str = ""
    target: str = ""
    volumes: tuple[str, ...] = ()
    switch: str = ""


@dataclass(frozen=True, slots=True)
class Measurement:
    """The measurements of one hvlab or QEMU migration. Unavailable values are None or empty.

    `total_s` runs from when the target's memory is populated until the guest runs there with all
    its pages; `prepare_s` precedes it and `clean_s` follows it. `gap_s` is the pause that the
    guest's heartbeats show.
    `stolen_share` is the share of CPU steal time during the migration. `observed_gap_s` is the gap
    by the observer's clock alone. Reports call `total_s` the transfer time, and `whole_s` the
    total. `copy_s` and `lost_work_s` are those of `protocol.migration_times`.
    """

    total_s: float
    blackout_s: float
    cpu_s: float
    wire_bytes: int
    memory_bytes: int
    prepare_s: float | None = None
    clean_s: float = 0.0
    gap_s: float | None = None
    rounds: list[Round] = field(default_factory=list)
    predicted: Predicted | None = None
    verified: bool | None = None
    reason: str = ""
    stolen_share: float = 0.0
    observed_gap_s: float | None = None
    copy_s: float = 0.0
    lost_work_s: float | None = None
    guest_bytes_per_s: float | None = None
    dirty_tracker: str = ""
    no_effect: dict[str, str] = field(default_factory=dict)

    @property
    def whole_s(self) -> float:
        """The time from the request to the end of the attempt, which is what a prediction
        covers.
        """
        return self.total_s + (self.prepare_s or 0.0) + self.clean_s


async def migrate(
    cluster: Cluster,
    vm: str,
    to: str = "",
    *,
    within_s: float = MIGRATION_TIMEOUT_S,
    every_s: float = POLL_INTERVAL_S,
    **options: Any,
) -> Attempt:
    """Migrate, by default to the other of NODES, and return the record.

    Raises NotAvailable unless the migration completes.
    """
    source = (await cluster.vm(vm))["node"]
    to = to or next(node for node in NODES if node != source)
    if options:
        attempt = (await cluster.api.post(f"/vms/{vm}/migrate", {"to": to, **options}))["attempt"]
    else:
        attempt = await cluster.migrate(vm, to)
    try:
        record = await cluster.wait_ended(attempt, within_s, every_s)
    except CliError:  # a failure of the API is no timeout
        raise
    except LabError:
        raise NotAvailable(f"The migration did not finish within {within_s:g} s.") from None
    if record["outcome"] != "completed":
        cause = record["memory_lost"] or record["reason"]
        raise NotAvailable(f"The migration ended as {record['outcome']}: {cause}")
    return record


def two_nodes(memory_bytes: int, *, kept: bool = False) -> Topology:
    """Size each node for a VM of `memory_bytes`, and with `kept` for its cached image too."""
    memory, image = exact_size(memory_bytes + HEADROOM_BYTES), exact_size(memory_bytes)
    return make_topology(len(NODES), memory=memory, delay="1s", kept=image if kept else "")


def with_link(topology: Topology, network: str, bytes_per_s: int, delay_s: float = 0.0) -> Topology:
    """Give one network a rate and a one-way delay."""
    shape = {"rate": bytes_per_s, "delay": delay_s or None}
    link = topology.networks[network].model_copy(update=shape)
    return topology.model_copy(update={"networks": {**topology.networks, network: link}})


@dataclass
class Testbed:
    """A lab with the VMs of one case, which move between the first two nodes.

    The lab starts on demand, and again after a failure, whose leftovers would disturb later runs.
    """

    topology: Topology
    folder: Path
    programs: Programs | None = None
    fabric: Fabric = ANY_PORT
    timeout_s: float = MIGRATION_TIMEOUT_S
    vm: str = VM
    is_own: bool = True
    """The lab has no other user and no other VM."""

    is_warm: bool = False
    place: Place = field(default_factory=Place)
    vms: list[str] = field(default_factory=list)
    """The VMs that exist or have been requested. In a single live migration, that is `vm`."""

    old_leases_end_s: float = 0.0
    """When the leases that were granted under earlier heartbeat settings have expired."""

    _open: contextlib.AsyncExitStack = field(default_factory=contextlib.AsyncExitStack)
    _cluster: Cluster | None = None
    _guest: tuple[object, ...] | None = None
    _storage_moves: int = 0
    _imported: list[str] = field(default_factory=list)
    """Disks that no VM has yet."""

    @property
    def nodes(self) -> tuple[str, ...]:
        return tuple(self.topology.members[:2])

    @property
    def is_started(self) -> bool:
        return self._cluster is not None

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exc: object) -> None:
        await self.stop()

    async def start(self) -> Cluster:
        if self._cluster is None:
            if self.topology.condition.has_faults:
                raise NotEmulated(
                    "condition: an experiment injects no faults: remove witness_failed and "
                    "failed_links"
                )
            home = Home.temporary(self.folder / "home")
            lab = running_cluster(self.topology, home, self.programs, self.fabric)
            self._cluster = await self._open.enter_async_context(lab)
        return self._cluster

    async def stop(self) -> None:
        self._cluster = self._guest = None
        self.vms = []
        self._imported = []
        self.is_warm = False
        await self._open.aclose()

    async def use(self, topology: Topology) -> None:
        """Use `topology` from now on, which stops a lab that has another one."""
        if topology != self.topology:
            await self.stop()
            self.topology = topology

    async def clear(self) -> None:
        """Delete the VMs so that they do not disturb the next measurement."""
        if (cluster := self._cluster) is None:
            return
        while self.vms:
            name = self.vms[-1]
            await until(f"{name} was not deleted", partial(_try_to_delete, cluster, name))
            self.vms.pop()
        while self._imported:
            with contextlib.suppress(RequestRefused):  # its import or its VM's deletion came first
                await cluster.api.post("/vhds/delete", {"path": self._imported[-1]})
            self._imported.pop()
        self._guest = None

    async def abandon(self) -> None:
        """Delete the VMs of a run that was cut short, also in the middle of their moves."""
        if self._cluster is None or not self.vms:
            return
        api = self._cluster.api
        await asyncio.sleep(SETTLE_S)
        self.vms = [vm["name"] for vm in await api.vms() if vm["name"] in self.vms]
        for name in self.vms:
            with contextlib.suppress(RequestRefused):  # it has none
                await api.post(f"/vms/{name}/cancel-storage-move")
            for attempt in await api.attempts(vm=name):
                if attempt["ended_at"] is None:
                    with contextlib.suppress(RequestRefused):  # it is already committed
                        await api.post(f"/attempts/{attempt['attempt']}/cancel")
                    await self._cluster.wait_ended(attempt["attempt"])
        await self.clear()

    async def prepare(self, case: Case) -> Cluster:
        """Create the case's VMs unless they already exist."""
        cluster = await self.start()
        guest = (case.memory_bytes, case.used_bytes, case.workload, case.fill, case.cluster)
        if self._guest != guest:
            await self.clear()
            self._guest = guest
            first = self._first_name(case)
            for number in range(1, case.settings.vms + 1):
                self.vms.append(first if number == 1 else f"{first}-{number}")
                await self._import_disks(cluster, self.vms[-1], case)
                await self._create(cluster, self.vms[-1], case)
        return cluster

    def _first_name(self, case: Case) -> str:
        """For 10 s after a storage move, no VM of that name can have files where they were."""
        if case.settings.action.operation != STORAGE_MOVE:
            return self.vm
        self._storage_moves += 1
        return f"{self.vm}-move{self._storage_moves}"

    async def _import_disks(self, cluster: Cluster, name: str, case: Case) -> None:
        settings = case.settings
        if settings.disk_in_use:
            numbers = range(1, settings.disks + 1)
            self._imported = [f"{self.place.volumes[0]}/{name}/disk{n}.vhd" for n in numbers]
            await import_filled_disks(cluster, settings, self._imported)

    async def _create(self, cluster: Cluster, name: str, case: Case) -> None:
        settings = case.settings
        storage: dict[str, Any] = {"volume": self.place.volumes[0]} if self.place.volumes else {}
        if settings.disk_in_use:
            storage["attach"] = self._imported
        elif settings.disk:
            storage |= {"disks": settings.disk_sizes, "disk_kind": settings.disk_kind}
        await cluster.create(
            name,
            str(case.memory_bytes),
            self.nodes[0],
            case.workload,
            case.fill,
            within_s=CREATE_TIMEOUT_S,
            switch=self.place.switch,
            memory_in_use=case.conditions.memory_in_use,
            more=storage,
        )
        self._imported = []
        for _ in range(settings.checkpoints):
            await _take_checkpoint(cluster, name)

    async def measure(self, case: Case) -> Measurement:
        """Run and measure one migration. Raises NotAvailable if it fails or is refused."""
        try:
            await self.prepare(case)
            if case.options.get("reuse"):
                await self.move(case)  # leaves an image on the next target
            record, run = await self.move(case)
            tracker = await self.dirty_tracker()
        except LabError as error:
            await self.stop()
            raise NotAvailable(str(error)) from error
        return replace(
            run,
            dirty_tracker=tracker,
            no_effect=unused_options(case, [record])
            | missed_write_rate(case, run.guest_bytes_per_s, [record]),
        )

    async def dirty_tracker(self) -> str:
        """Return the dirty tracker of the source and the target, or both if they differ."""
        nodes = await (await self.start()).api.nodes()
        trackers = {node["tracker"] for node in nodes if node["name"] in self.nodes}
        return ", ".join(sorted(filter(None, trackers)))

    async def ends(self) -> tuple[str, str]:
        """Return the source and the target of the next migration."""
        cluster = await self.start()
        source = (await cluster.vm(self.vms[0]))["node"]
        return source, next(node for node in self.nodes if node != source)

    async def move(self, case: Case) -> tuple[Attempt, Measurement]:
        """Migrate the prepared VM to the other node."""
        cluster = await self.start()
        source, target = await self.ends()
        options = {"policy": case.policy, **case.options}
        if case.estimate_first:
            await cluster.api.post(f"/vms/{self.vm}/estimate", {"to": target, **options})
        before, writes = cpu_times(), case.workload != "idle"
        probe = Probe(cluster.lab, case.memory_bytes, source, target, writes)
        # The probe cannot tell an agent's VMs apart.
        with probe if self.is_own else contextlib.nullcontext():
            record = await migrate(
                cluster, self.vm, target, within_s=self.timeout_s, verify=case.verify, **options
            )
            if writes:
                await cluster.wait_online(self.vm, not_on=source)
        done_s = await time_to_resume_s(cluster, record)
        prepare_s = probe.prepare_s(record["steps"])
        return record, Measurement(
            total_s=done_s - (prepare_s or 0.0),
            blackout_s=blackout_s(record),
            cpu_s=probe.cpu_used_s(prepare_s or 0.0, done_s),
            memory_bytes=case.memory_bytes,
            prepare_s=prepare_s,
            clean_s=total_s(record) - done_s,
            copy_s=migration_times.copy_s(record),
            lost_work_s=migration_times.lost_work_s(record),
            gap_s=probe.gap_s if self.is_own else None,
            observed_gap_s=probe.observed_gap_s if self.is_own else None,
            guest_bytes_per_s=probe.guest_bytes_per_s if self.is_own else None,
            stolen_share=cpu_times().stolen_since(before),
            wire_bytes=record["wire_bytes"],
            rounds=record["rounds"],
            predicted=record["predicted"],
            verified=record["verified"],
            reason=record["reason"],
        )


async def _try_to_delete(cluster: Cluster, name: str) -> bool | None:
    """Take the next step to delete a VM. Return True once it is gone."""
    with contextlib.suppress(RequestRefused):  # a move or a checkpoint of it has yet to end
        if (await cluster.vm(name))["state"] != "Offline":
            await cluster.api.post(f"/vms/{name}/stop", {})
            return None
        await cluster.api.delete(f"/vms/{name}")
        return True
    return None


async def _take_checkpoint(cluster: Cluster, name: str) -> None:
    asked = await cluster.api.post(f"/vms/{name}/checkpoints", {})

    async def reason_once_ended() -> str | None:
        last = (await cluster.api.get(f"/vms/{name}/checkpoints"))["last_job"]
        return (last["reason"] or "") if last and last["job"] == asked["job"] else None

    if reason := await until(f"{name} got no checkpoint", reason_once_ended, CREATE_TIMEOUT_S):
        raise LabError(f"The checkpoint of {name} failed: {reason}")


def total_s(completed: Attempt) -> float:
    assert completed["total_s"] is not None, "a completed migration has a duration"
    return completed["total_s"]


def blackout_s(completed: Attempt) -> float:
    if completed["blackout_s"] is None:
        raise NotAvailable("The source was lost before it reported the migration's blackout.")
    return completed["blackout_s"]


async def time_to_resume_s(cluster: Cluster, record: Attempt) -> float:
    """Return the time from the request until the guest runs with all its memory.

    That is just after the commit, except for post-copy, whose last round starts there.
    """
    pull_s = 0.0
    if Step.PULL.value in record["steps"]:
        pull_s = record["rounds"][-1]["seconds"]
    for event in await cluster.api.get("/log", id=str(EventId.MIGRATION_COMMITTED), limit=10):
        if event["attempt"] == record["attempt"]:
            resume_s = record["blackout"].get("resume", 0.0)
            return float(steady_at(event) - steady_at(record, "asked_at") + resume_s + pull_s)
    return total_s(record)

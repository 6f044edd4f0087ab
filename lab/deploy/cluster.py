"""Starts, drives and stops a cluster of real processes, for tests and benchmarks."""

import contextlib
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from agent.memory.io.dirty_tracker import KERNEL, MAP, probe_kernel
from agent.vm.qemu.io.probe import probe_linux
from cli.errors import NoLinuxImage, RequestRefused
from cli.io.client import Client
from cli.paths import path
from lab.common.errors import LabError
from lab.common.polling import until
from lab.deploy.launch import Programs
from lab.deploy.leaders import leading_api
from lab.deploy.provisioning import Provisioner
from lab.deploy.settling import until_new_lab_settled
from lab.deploy.shared_folder import shared_lab
from lab.deploy.supervisor import start_lab, stop_lab
from lab.net.fabric.layout import COMPOSE, Fabric, Ports
from lab.net.loopback.fabric import Loopback
from lab.process.clock import cluster_shift_s
from lab.process.home import Home, LabRecord
from lab.process.interrupts import uninterrupted
from lab.topology.topology import Topology, load_topology, parse_topology
from linux_image.io.cache import require_image
from protocol.api.attempts import Attempt
from protocol.api.nodes import Node
from protocol.api.vms import Vm
from protocol.error_codes import ErrorCode
from protocol.errors import ClusterError
from protocol.timestamps import Row, in_steady_time
from protocol.workload import PASSIVE_WORKLOADS, parse_workload

Data = dict[str, Any]

ANY_PORT = Loopback(Ports.any())
POLL_INTERVAL_S = 0.02
TIMEOUT_S = 30.0
LOG_PAGE = 1000

THREE_NETWORKS = """\
  management: {subnet: 10.0.1.0/24, gateway: true}
  migration: {subnet: 10.0.2.0/24}
  csv: {subnet: 10.0.3.0/24, metric: 900}
"""


def make_topology(
    nodes: int,
    *,
    name: str = "test",
    memory: str = "4GiB",
    delay: str = "250ms",
    threshold: int = 5,
    kept: str = "",
    switch: str = "",
    clock: str = "",
    networks: str = THREE_NETWORKS,
    more: str = "",
) -> Topology:
    """Build a topology with `nodes` nodes on the three networks of the live migration guide.

    `delay` and `threshold` set the heartbeat timing. `more` holds extra YAML lines, such as
    `coordinators: 2`.
    """
    settings = [f"memory: {memory}"]
    settings += [f"kept: {kept}"] if kept else []
    settings += [f"switches: [{switch}]"] if switch else []
    settings += [f"clock: {clock}"] if clock else []
    node = f"{{{', '.join(settings)}}}"
    names = ", ".join(f"node{number}: {node}" for number in range(1, nodes + 1))
    return parse_topology(
        f"name: {name}\n"
        f"timing: {{delay: {delay}, threshold: {threshold}}}\n"
        f"networks:\n{networks}"
        f"nodes: {{{names}}}\n"
        f"{more}"
    )


def prepare_linux_guests(note: Callable[[str], None]) -> None:
    """Check the machine and build the guest image if needed. Raises LabError or NoLinuxImage."""
    if problem := probe_linux(MAP if probe_kernel() else KERNEL):
        raise LabError(f"this machine cannot run Linux guests: {problem}")
    try:
        require_image(note=note)
    except ClusterError as error:
        raise NoLinuxImage(str(error)) from error


@dataclass
class Cluster:
    """A formed cluster, driven through its HTTP API.

    Methods that wait raise LabError on timeout.
    """

    lab: LabRecord
    api: Client

    async def vm(self, name: str) -> Vm:
        return await self.api.vm(name)

    async def node(self, name: str) -> Node:
        rows = await self.api.nodes()
        return next(row for row in rows if row["name"] == name)

    async def create(
        self,
        name: str,
        memory: str,
        node: str,
        workload: str = "idle",
        fill: str = "random",
        *,
        within_s: float = TIMEOUT_S,
        switch: str = "",
        memory_in_use: int = 0,
        more: Mapping[str, Any] | None = None,
    ) -> Vm:
        """Create a VM and wait until it is Online and its guest has made progress.

        An idle guest makes none, and neither does a service without clients. `more` has further
        fields of the request.
        """
        body = {"name": name, "memory": memory, "node": node, "workload": workload, "fill": fill}
        if switch:
            body["switch"] = switch
        settings = {"memory_in_use": memory_in_use} if memory_in_use else {}
        await self.api.post("/vms", {**body, **settings, **(more or {}), "seed": 7})
        steps = -1 if parse_workload(workload).parts[-1].name in PASSIVE_WORKLOADS else 0
        return await self.wait_online(name, steps, within_s=within_s)

    async def wait_online(
        self, name: str, steps: int = -1, *, not_on: str = "", within_s: float = TIMEOUT_S
    ) -> Vm:
        """Wait until the VM is Online on a node other than `not_on` and has done more than `steps`
        steps.
        """

        async def probe() -> Vm | None:
            row = await self.vm(name)
            has_arrived = row["state"] == "Online" and row["node"] != not_on
            is_ahead = row["steps"] is not None and row["steps"] > steps
            return row if has_arrived and is_ahead else None

        failure = f"{name} did not come online and make progress"
        return await until(failure, probe, within_s, POLL_INTERVAL_S)  # benchmarks time this

    async def migrate(self, vm: str, to: str, verify: str = "off", **options: str) -> int:
        """Start a migration and return its attempt number.

        Retries on `node-unreachable`: on a busy host, the control link of a node that is Up can
        drop briefly. Also retries while the target reconnects to a volume's owner, as it does
        whenever a network changes its state.
        """

        async def try_start() -> int | None:
            try:
                body = await self.api.post(
                    path("vms", vm, "migrate"), {"to": to, "verify": verify, **options}
                )
            except RequestRefused as exc:
                if exc.code in (ErrorCode.NODE_UNREACHABLE, ErrorCode.VOLUME_NOT_REACHED):
                    return None
                raise
            return int(body["attempt"])

        return await until(f"the migration of {vm} to {to} was not accepted", try_start)

    async def attempt(self, number: int) -> Attempt:
        return await self.api.attempt(number)

    async def wait_ended(
        self, number: int, within_s: float = TIMEOUT_S, every_s: float | None = None
    ) -> Attempt:
        """Wait until source and target have both closed the attempt, and return its record."""

        async def probe() -> Attempt | None:
            row = await self.attempt(number)
            return row if row["ended_at"] is not None else None

        return await until(f"attempt {number} did not end", probe, within_s, every_s)

    async def wait_for_node(self, name: str, state: str, within_s: float = TIMEOUT_S) -> Node:
        async def probe() -> Node | None:
            row = await self.node(name)
            return row if row["state"] == state else None

        return await until(f"{name} did not become {state}", probe, within_s)

    async def events(self, after: int = 0) -> list[Data]:
        rows: list[Data] = await self.api.get("/log", after=after, limit=LOG_PAGE)
        page = rows
        while len(page) == LOG_PAGE:
            page = await self.api.get("/log", after=rows[-1]["index"], limit=LOG_PAGE)
            rows = rows + page
        return rows

    async def in_own_time(self, rows: Iterable[Row]) -> list[Row]:
        """Return events or attempts with times that can be compared with `steady_time()`."""
        shift_s = cluster_shift_s(await self.api.get("/status"))
        return [in_steady_time(row, shift_s) for row in rows]


@contextlib.asynccontextmanager
async def running_cluster(
    topology: Topology,
    home: Home,
    programs: Programs | None = None,
    fabric: Fabric = ANY_PORT,
    spares: Collection[str] = (),
    *,
    has_vms: bool = False,
) -> AsyncIterator[Cluster]:
    """Start a lab and form its cluster from all nodes except `spares`. Stop it on exit.

    The default fabric is loopback, on ephemeral ports. With `has_vms`, the lab is provisioned as
    by `hvlab up`.
    """
    async with _started_lab(topology, home, fabric, programs or Programs()) as (record, topology):
        api = Client(await leading_api(record), timeout_s=10.0)
        luns = record.san.ready["luns"] if record.sans else {}
        provisioner = Provisioner(
            api, topology, lambda _message: None, record.state_dir, luns, () if has_vms else spares
        )
        await (provisioner.provision() if has_vms else provisioner.form())
        if topology.members and not has_vms:
            await provisioner.add_disks()
        await until_new_lab_settled(api, topology.name)
        yield Cluster(record, api)


@contextlib.asynccontextmanager
async def _started_lab(
    topology: Topology, home: Home, fabric: Fabric, programs: Programs
) -> AsyncIterator[tuple[LabRecord, Topology]]:
    if fabric.name == COMPOSE:  # the host has started it, on other subnets, and will remove it
        record = shared_lab()
        assert record is not None, "run_on_fabric calls this in the lab's console"
        yield record, load_topology(record.topology_path)
        return
    record = await start_lab(topology, home, fabric, programs)
    try:
        yield record, topology
    finally:
        with uninterrupted():
            await stop_lab(home.lab(topology.name))

"""Provide the lab for each case of an experiment: its own on some fabric, or a user's."""

import contextlib
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from cli.io.client import Client
from lab.bench.experiment.case import Case
from lab.bench.experiment.cluster_design import needs_relay
from lab.bench.experiment.design import Experiment
from lab.bench.experiment.running_lab import RunningLab
from lab.bench.experiment.testbed import Testbed
from lab.deploy.cluster import ANY_PORT, Cluster
from lab.deploy.fabrics import FABRICS
from lab.deploy.guard import guarded
from lab.deploy.reaper import reaping
from lab.process.home import Home, LabRecord
from lab.topology.networks import hosts_on, nic
from lab.topology.topology import Topology

RELAYED_LAB = "experiment-links"


@dataclass(frozen=True, slots=True)
class LabChoice:
    """A new lab on `fabric`, or the running one at `api`, whose `record` is known if it is here."""

    fabric: str = ANY_PORT.name
    api: str = ""
    record: LabRecord | None = None
    console: str | None = None
    """The console's container, if `api` is published by a Compose lab."""

    def __str__(self) -> str:
        if self.record:
            return f"the running lab {self.record.name} on {self.record.fabric}"
        return f"the running lab at {self.api}" if self.api else f"a new lab on {self.fabric}"


OWN_LAB = LabChoice()


@contextlib.contextmanager
def scratch_folder(experiment: Experiment) -> Iterator[Path]:
    """Yield a folder for the experiment's labs. They are stopped even if this process is killed."""
    with tempfile.TemporaryDirectory(prefix="hvlab-experiment-") as folder:
        home = Home.temporary(Path(folder) / "home")
        with guarded(home), reaping(home) as reaper:
            reaper.register(experiment.topology_for(experiment.cases[0]).name)
            reaper.register(RELAYED_LAB)
            yield Path(folder)


def lab_topology(experiment: Experiment, case: Case, fabric: str) -> Topology:
    """Return the lab in which the case's link can be set at run time.

    On loopback that takes the relay. It would slow the cases without a link, so they have a lab
    of another name.
    """
    topology = experiment.topology_for(case)
    if case.cluster:  # one lab for all cases, so that their clients and disks are comparable
        is_relayed = fabric == ANY_PORT.name and any(map(needs_relay, experiment.cases))
        return topology.with_relay() if is_relayed else topology
    if case.link_bytes_per_s and not _needs_stated_rate(topology):
        networks = {
            name: network.model_copy(update={"rate": None})
            for name, network in topology.networks.items()
        }
        topology = topology.model_copy(update={"networks": networks})
    if case.changes_links and fabric == ANY_PORT.name:
        return topology.with_relay().with_name(RELAYED_LAB)
    return topology


def _needs_stated_rate(topology: Topology) -> bool:
    """A limit that is added later knows nothing of classes, half duplex or a NIC's own rate."""
    return any(
        network.classes
        or network.duplex == "half"
        or nic(topology, host, name).rate != network.rate
        for name, network in topology.networks.items()
        for host in hosts_on(topology, name)
    )


class Labs(contextlib.AsyncExitStack):
    """The testbeds of one experiment, which are stopped on exit."""

    def __init__(self, experiment: Experiment, choice: LabChoice, folder: Path) -> None:
        super().__init__()
        self._experiment = experiment
        self._choice = choice
        self._folder = folder
        self._testbeds: dict[str, Testbed] = {}

    async def testbed_for(self, case: Case, *, predict: bool) -> Testbed:
        if self._choice.api:
            topology = self._experiment.topology_for(self._experiment.cases[0])
        elif predict:  # a forecast knows only the links that the topology states
            topology = self._experiment.topology_for(case)
        else:
            topology = lab_topology(self._experiment, case, self._choice.fabric)
        if topology.name not in self._testbeds:
            self._testbeds[topology.name] = await self.enter_async_context(self._create(topology))
        testbed = self._testbeds[topology.name]
        testbed.timeout_s = self._experiment.timeout_s
        await testbed.use(topology)
        return testbed

    def _create(self, topology: Topology) -> Testbed:
        choice = self._choice
        if not choice.api:
            fabric = ANY_PORT if choice == OWN_LAB else FABRICS[choice.fabric]()
            return Testbed(topology, self._folder, fabric=fabric)
        record = choice.record or LabRecord(
            name=choice.api,
            fabric="",
            api=choice.api,
            state_dir=self._folder,
            boot_id="",
            nodes=(),
            coordinators=(),
        )
        return RunningLab(
            topology,
            self._folder,
            cluster=Cluster(record, Client(choice.api)),
            memory_bytes=max(case.memory_bytes for case in self._experiment.cases),
        )

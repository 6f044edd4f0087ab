"""A simulated cluster with a topology's hardware, formed by the code that forms a live lab."""

from dataclasses import replace
from pathlib import Path

from agent.__main__ import parse_args
from agent.config import AgentConfig
from agent.io.program import build_config
from agent.vm.io.isos import IsoFiles
from cli.io.client import Client
from coordinator.config import Network
from lab.common.errors import LabError
from lab.deploy.launch import ROLE_NUMBERS, Programs
from lab.deploy.provisioning import Provisioner, cluster_request
from lab.deploy.san import lun_ids
from lab.net.fabric.layout import DEFAULT_PORTS, Layout
from lab.topology.isos import has_iso
from lab.topology.networks import addresses
from lab.topology.san import SAN, witness_lun
from lab.topology.topology import Topology
from lab.verify.simulation.cluster import SimCluster, SimConfig
from lab.verify.simulation.cuts import cut_links
from lab.verify.simulation.storage.san import PORTALS
from lab.verify.simulation.topology.api import run_client
from lab.verify.simulation.topology.model import simulated_part
from protocol.disks import DiskId
from protocol.messages.isos import IsoReport
from protocol.names import NetworkName, NodeName
from protocol.vm_settings.drives import is_windows_path
from protocol.windows.personalities import Personality

LEASES_TO_SETTLE = 4
STATE_DIR = Path("/simulated")
"""Only a part of the witness's path; nothing is stored there."""


class TopologyCluster(SimCluster):
    """Has the topology's nodes, networks and disks. `start` adds its settings, volumes and VMs."""

    def __init__(self, seed: int, topology: Topology, base: SimConfig | None = None) -> None:
        """`base` gives the noise and the coordinator's host."""
        if not topology.members:
            raise LabError(f"{topology.name} forms no cluster: no node has Failover Clustering")
        self.topology, self._luns = topology, lun_ids(topology)
        by_network = {network: addresses(topology, network) for network in topology.networks}
        self._addresses = {
            node: {net: str(by_network[net][node]) for net in topology.networks_of(node)}
            for node in topology.nodes
        }
        self._node_at = {
            address: NodeName(node)
            for node, own in self._addresses.items()
            for address in own.values()
        }
        base, luns = base or SimConfig(), topology.san.luns if topology.san else ()
        spares = tuple(node for node in topology.nodes if node not in topology.members)
        rates = tuple(topology.nodes[node].clock or 1.0 for node in (*topology.members, *spares))
        config = replace(
            base,
            nodes=topology.members,
            spares=spares,
            networks=tuple(topology.networks),
            timing=topology.clocks,
            clock_rates=base.clock_rates or rates,
            personality=Personality(topology.personality),
            strict=topology.strict,
            disks=tuple((DiskId(self._luns[lun.name]), lun.size) for lun in luns),
            saves_can_fail=False,
        )
        super().__init__(seed, config)
        self._cut_paths: set[tuple[str, int]] = set()
        self.on_links_changed()
        if witness := cluster_request(topology, STATE_DIR, self._luns).get("witness"):
            added = self.add_witness(witness["path"])
            if witness_lun(topology) is not None:
                added.is_reachable = self._reaches_san

    def start(self, coordinator: str = "c1") -> None:
        """Start all programs and provision the lab. Raises CliError if the cluster refuses."""
        self.start_programs(coordinator)
        run_client(self, lambda api: self.provisioner(api).provision())
        self.checker.expected_members -= set(self.topology.condition.down)
        self.settle(LEASES_TO_SETTLE * self.config.timing.grant_s)  # Online is reported earlier
        if self.topology.condition.has_faults:
            self._apply_faults()

    def start_programs(self, coordinator: str = "c1") -> None:
        self.coordinators[coordinator].start()
        for machine in self.machines.values():
            machine.start()

    def provisioner(self, api: Client) -> Provisioner:
        part = simulated_part(self.topology)
        return Provisioner(api, part, self.log_verbose, STATE_DIR, self._luns)

    def _apply_faults(self) -> None:
        """Inject the faults of the topology's condition, and let the cluster notice them."""
        condition = self.topology.condition
        for witness in self.witnesses.values():
            witness.is_down = condition.witness_failed
        for node, network in condition.links:
            cut_links(self, network, node).inject()
        self.run(LEASES_TO_SETTLE * self.config.timing.grant_s)

    # ---- hardware

    def configure_agent(self, default: AgentConfig) -> AgentConfig:
        """Return what an agent of a live lab makes of its command line."""
        node = default.node
        layout = Layout(
            nodes=self._addresses, coordinators={}, api_addresses={}, loop="", ports=DEFAULT_PORTS
        )
        control = {net: f"{at}:{DEFAULT_PORTS.control}" for net, at in layout.nodes[node].items()}
        args = parse_args(
            Programs(agent=()).agent_argv(self.topology, layout, node, STATE_DIR, [control])
        )
        args.linux_problem = default.linux_problem
        args.linux_tracking = default.linux_tracking
        args.machine_types = default.machine_types
        config = build_config(args, default.endpoint, default.tracker, default.policies, b"")
        return replace(config, limits=default.limits, has_local_storage=False)

    def network_configs(self) -> tuple[Network, ...]:
        topology, metrics = self.topology, self.topology.metrics()
        return tuple(
            Network(
                NetworkName(name),
                str(network.subnet),
                ROLE_NUMBERS[topology.role(name)],
                metrics[name],
                network.gateway,
                network.metric is None,
            )
            for name, network in topology.networks.items()
        )

    def networks_of(self, host: str) -> tuple[NetworkName, ...]:
        topology = self.topology
        if host in self._addresses:
            return tuple(map(NetworkName, self._addresses[host]))
        first = next(iter(topology.all_coordinators))
        return tuple(map(NetworkName, topology.networks_of_coordinator(first)))

    def address(self, node: NodeName, network: NetworkName) -> str:
        return self._addresses[node][network]

    def node_at(self, address: str) -> NodeName:
        return self._node_at[address]

    def inspect_iso(self, node: NodeName, iso: str) -> IsoReport:
        """A file of the machine is looked at. One on drive C: is where the topology says."""
        if not is_windows_path(iso):
            return IsoFiles().inspect(iso)
        has_file = has_iso(self.topology, node, iso)
        return IsoReport(iso, problem="" if has_file else "No such file or directory")

    def on_links_changed(self) -> None:
        """Cut each portal for the nodes that reach the SAN on none of its networks.

        The SAN's networks are dealt out to the two simulated portals. Disks on SAS or Fibre
        Channel need none.
        """
        if self.san is None or self.topology.san is None or not self.topology.san.needs_network:
            return
        networks = self.topology.networks_of_san
        cut = {
            (node, portal)
            for node, own in self._addresses.items()
            for portal in range(PORTALS)
            if not any(
                net in own and not self.net.is_cut((net, node, SAN))
                for net in networks[portal::PORTALS] or networks
            )
        }
        for path in sorted(cut ^ self._cut_paths):
            (self.san.cut if path in cut else self.san.heal)(path)
        self._cut_paths = cut

    def _reaches_san(self, node: str) -> bool:
        assert self.san is not None
        has_path = not all(self.san.is_cut((node, portal)) for portal in range(PORTALS))
        return has_path and self.san.is_running and not self.san.is_frozen

"""The console's faults for a Compose lab without supervisors: the commands to type on the host."""

from collections.abc import Iterator, Sequence

from cli.docker_commands import ManualFault, network_fault, process_fault
from console.live.faults import ActiveFault, Fault, FaultError, Observed, Target, TargetKind
from console.live.timeline import Entry
from lab.topology.san import SAN

NO_ENGINE = "The console has no access to Docker: type the command on the host."
STORAGE_ROLE = 0
"""The role of a network that the cluster does not use, which leaves the traffic to the SAN."""

Link = tuple[str, str]
"""A node and a network."""


class DockerFaults:
    """A `FaultBackend` that runs nothing, and knows only the failures that the cluster detects."""

    can_inject = False
    san_networks: Sequence[str] = ()
    history: Sequence[Entry] = ()

    def __init__(self, project: str) -> None:
        self._project = project
        self._addresses: dict[Link, str] = {}
        """Kept, because the cluster forgets the addresses of a node that is down."""

    def offered(self, target: Target, observed: Observed) -> Sequence[Fault]:
        self._remember(observed)
        host, network = target.host, target.network
        match target.kind:
            case TargetKind.NODE:
                links = [link for link in self._addresses if link[0] == host]
                isolate = self._unplug(target, "Isolate", "all networks", links)
                return [*self._container_faults(target, host), isolate]
            case TargetKind.COORDINATOR:
                return self._container_faults(target, host)
            case TargetKind.SAN:
                return self._container_faults(target, SAN)
            case TargetKind.NETWORK | TargetKind.INTERFACE:
                links = [
                    (node, on)
                    for node, on in self._addresses
                    if on == network and host in ("", node)
                ]
                return [self._unplug(target, "Cut", network, links)]
            case TargetKind.DISK_PATH:
                storage = [row["name"] for row in observed.networks if row["role"] == STORAGE_ROLE]
                links = [(host, name) for name in storage]
                return [self._unplug(target, "Cut all paths", "the storage networks", links)]
            case TargetKind.WITNESS:
                return []

    async def active(self, observed: Observed) -> Sequence[ActiveFault]:
        self._remember(observed)
        down = [n["name"] for n in observed.nodes if n["state"] == "Down" and not n["stopped"]]
        return [*map(self._lost_node, down), *self._lost_links(observed, down)]

    async def inject(self, fault: Fault) -> None:
        raise FaultError(NO_ENGINE)

    async def heal(self, fault: ActiveFault) -> None:
        raise FaultError(NO_ENGINE)

    def _remember(self, observed: Observed) -> None:
        for node in observed.nodes:
            for network, address in node["addresses"].items():
                self._addresses[node["name"], network] = address

    def _lost_node(self, node: str) -> ActiveFault:
        links = [link for link in self._addresses if link[0] == node]
        undo = (
            "# if it was killed",
            *process_fault(self._project, "kill", node).heal,
            "# if it was frozen",
            *process_fault(self._project, "pause", node).heal,
            *(("# if it was isolated", *self._commands(links).heal) if links else ()),
        )
        return ActiveFault(node, Target(TargetKind.NODE, node), f"{node} is down", undo)

    def _lost_links(self, observed: Observed, down: Sequence[str]) -> Iterator[ActiveFault]:
        lost = [
            (interface["node"], network["name"])
            for network in observed.networks
            for interface in network["interfaces"]
            if interface["state"] in ("Failed", "Unreachable")
        ]
        for node, network in lost:
            if node not in down and (node, network) in self._addresses:
                target = Target(TargetKind.INTERFACE, node, network)
                description = f"{node} cannot be reached on {network}"
                undo = self._commands([(node, network)]).heal
                yield ActiveFault(description, target, description, undo)
        storage = [row["name"] for row in observed.networks if row["role"] == STORAGE_ROLE]
        paths = (path for disk in observed.disks for path in disk["paths"])
        for node in sorted({path["node"] for path in paths if path["up"] < path["of"]} - {*down}):
            if undo := self._commands([(node, network) for network in storage]).heal:
                description = f"{node} has lost a path to the SAN"
                yield ActiveFault(
                    description, Target(TargetKind.DISK_PATH, node), description, undo
                )

    def _container_faults(self, target: Target, service: str) -> list[Fault]:
        kinds = (
            ("kill", "Kill", f"Kills the container of {target.title}, like a power failure."),
            ("pause", "Freeze", f"Freezes every process in the container of {target.title}."),
        )
        commands = {name: process_fault(self._project, name, service) for name, _, _ in kinds}
        return [
            Fault(name, target, label, effect, commands[name].inject, commands[name].heal)
            for name, label, effect in kinds
        ]

    def _unplug(self, target: Target, label: str, where: str, links: Sequence[Link]) -> Fault:
        commands = self._commands(links)
        effect = f"Disconnects {target.host or 'every node'} from {where}."
        return Fault("cut", target, label, effect, commands.inject, commands.heal)

    def _commands(self, links: Sequence[Link]) -> ManualFault:
        """Return the commands that unplug those links whose address is known."""
        each = [
            network_fault(self._project, node, {network: self._addresses[node, network]})
            for node, network in links
            if (node, network) in self._addresses
        ]
        return ManualFault(
            tuple(line for commands in each for line in commands.inject),
            tuple(line for commands in each for line in commands.heal),
        )

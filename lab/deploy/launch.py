"""Build the command lines of a lab's processes, start them in order and record their ready
lines.
"""

import asyncio
import dataclasses
import json
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from agent.io.state_dir import mark_full_stop
from lab.common.errors import StartFailed
from lab.deploy import etcd, vm_switch
from lab.deploy import san as san_launching
from lab.deploy.clock_control import create_clock
from lab.deploy.links import Shaping, network_links
from lab.deploy.relay import relay_argv, relay_record
from lab.deploy.tokens import ensure_cluster_secret, secret_path, token_options
from lab.net.fabric.layout import Layout, VmNetwork
from lab.net.fabric.switch_config import GuestNetwork, write_networks
from lab.net.relay import plan as relay_plan
from lab.net.relay.plan import RELAY
from lab.process.home import (
    RELAY_SOCKET,
    TEMPORARY_COPY,
    CoordinatorRecord,
    LabRecord,
    NodeRecord,
    SanRecord,
    StoreRecord,
    update_record,
    write_record,
)
from lab.process.procfs import boot_id
from lab.process.spawn import SpawnedProcess, kill, spawn, wait_until_ready
from lab.topology.checks import ETCD_MEMBERS
from lab.topology.installation import agent_options
from lab.topology.isos import drive_folders, iso_files
from lab.topology.san import SAN, witness_lun
from lab.topology.topology import Topology, dump_topology
from protocol.io.atomic_file import replace_file
from protocol.names import NodeName
from protocol.records import to_plain
from protocol.version import VERSION

STARTS_PER_TIMEOUT = 16
"""Processes that start together share the processors, so more than these get more time."""

ROLE_NUMBERS = {"None": 0, "Cluster": 1, "ClusterAndClient": 3}


@dataclass(frozen=True, slots=True)
class Programs:
    """The command that starts each program. Tests substitute small programs."""

    agent: tuple[str, ...] = (sys.executable, "-m", "agent")
    coordinator: tuple[str, ...] = (sys.executable, "-m", "coordinator")
    san: tuple[str, ...] = (sys.executable, "-m", "san")
    relay: tuple[str, ...] = (sys.executable, "-m", "lab.net.relay.io.command")

    def agent_argv(
        self,
        topology: Topology,
        layout: Layout,
        node: str,
        state_dir: Path,
        control: Sequence[Mapping[str, str]],
        storage: Sequence[str] = (),
    ) -> tuple[str, ...]:
        """Return the command line of a node's agent.

        `control` maps network to ADDR:PORT for each coordinator; only networks that the node shares
        are passed. Addresses are ordered by network, then by coordinator, which finds the leader
        sooner. `storage` holds the SAN options.
        """
        addresses = layout.nodes[node]
        return (
            *self.agent,
            *("--node", node, "--state-dir", str(state_dir)),
            *_repeat_option(
                "--network", (f"{net}={address}" for net, address in addresses.items())
            ),
            *_repeat_option(
                "--listen",
                (
                    f"{net}={layout.behind[address]}"
                    for net, address in addresses.items()
                    if address in layout.behind
                ),
            ),
            *_repeat_option("--coordinator", _shared_endpoints(addresses, control)),
            *("--heartbeat-port", str(layout.ports.heartbeat)),
            *("--migration-port", str(layout.ports.migration)),
            *("--memory-bytes", str(topology.nodes[node].memory)),
            *("--kept-bytes", str(topology.nodes[node].kept or 0)),
            *_repeat_option("--policy-file", topology.policies),
            *_repeat_option("--switch", topology.nodes[node].switches),
            *_repeat_option("--processor", filter(None, [topology.nodes[node].processor])),
            *(("--accelerator", "kvm") if topology.accelerator == "kvm" else ()),
            *agent_options(topology.nodes[node].installation),
            *_repeat_option(
                "--vms",
                (
                    f"{vms.subnet}={vms.address}:{vms.port}"
                    for net, vms in layout.vms.items()
                    if net in addresses
                ),
            ),
            *storage,
        )

    def coordinator_argv(
        self,
        topology: Topology,
        name: str,
        state_dir: Path,
        listen: tuple[str, ...],
        api: str,
        etcd: Sequence[str] = (),
        vms: Mapping[str, VmNetwork] | None = None,
        *,
        token_files: bool = True,
        guests: Mapping[str, GuestNetwork] | None = None,
        shaping: Shaping = "all",
    ) -> tuple[str, ...]:
        """Return the command line of a coordinator, and create the lab's token files if missing.

        `etcd` lists the store's endpoints; if empty, the store is a file in `state_dir`. `vms`
        gives, by network, the VM subnet where it differs from the hosts', and `guests` that of
        Linux VMs. With `token_files=False`, the caller adds the options for tokens.
        """
        metrics, guests = topology.metrics(), guests or {}
        networks = {
            name: {
                "subnet": str(network.subnet),
                "role": ROLE_NUMBERS[topology.role(name)],
                "metric": metrics[name],
                "gateway": network.gateway,
                "auto_metric": network.metric is None,
                **({"vms": vms[name].subnet} if vms and name in vms else {}),
                **_rate_setting(topology, name),
                **({"linux_vms": guests[name].subnet} if name in guests else {}),
            }
            for name, network in topology.networks.items()
        }
        for network, settings in networks.items():
            if links := to_plain(network_links(topology, network, shaping)):
                settings["links"] = links
        several = ("--leader-name", name, *_repeat_option("--etcd", etcd)) if etcd else ()
        nodes = state_dir.parent / "nodes"
        return (
            *self.coordinator,
            *("--state-dir", str(state_dir), "--name", topology.name, "--api", api),
            *(token_options(state_dir.parent) if token_files else ()),
            *_repeat_option("--listen", listen),
            *_repeat_option(
                "--network", (f"{name}={json.dumps(net)}" for name, net in networks.items())
            ),
            *("--delay-s", str(topology.clocks.delay_s)),
            *("--threshold", str(topology.clocks.threshold)),
            *("--drift-rate", str(topology.clocks.drift_rate)),
            *(("--personality", topology.personality) if topology.personality != "2008r2" else ()),
            *(("--strict",) if topology.strict else ()),
            *(("--store", "etcd", *several) if etcd else ()),
            *_repeat_option("--node-folder", (str(nodes / node) for node in topology.nodes)),
        )


def _rate_setting(topology: Topology, network: str) -> dict[str, int]:
    rate = topology.networks[network].rate
    return {"rate_bytes_per_s": rate} if rate else {}


def with_links(coordinator_argv: Sequence[str], topology: Topology) -> tuple[str, ...]:
    """Return a coordinator's command line with the topology's links."""
    argv = list(coordinator_argv)
    for index, option in enumerate(coordinator_argv, start=1):
        if option != "--network":
            continue
        name, _, text = argv[index].partition("=")
        before = json.loads(text)
        settings = {key: before[key] for key in before if key not in ("rate_bytes_per_s", "links")}
        settings |= _rate_setting(topology, name)
        if links := to_plain(network_links(topology, name)):
            settings["links"] = links
        if json.dumps(settings, sort_keys=True) != json.dumps(before, sort_keys=True):
            argv[index] = f"{name}={json.dumps(settings)}"
    return tuple(argv)


def create_drive_files(folder: Path, topology: Topology, earlier: Topology | None = None) -> None:
    """Create the nodes' ISO files and drives, except those that an `earlier` topology had."""
    known = {*iso_files(earlier), *drive_folders(earlier)} if earlier else set()
    for iso in set(iso_files(topology)) - known:
        (folder / iso).parent.mkdir(parents=True, exist_ok=True)
        (folder / iso).touch()
    for drive in set(drive_folders(topology)) - known:
        (folder / drive).mkdir(parents=True, exist_ok=True)


def _shared_endpoints(
    addresses: Mapping[str, str], control: Sequence[Mapping[str, str]]
) -> tuple[str, ...]:
    return tuple(endpoints[net] for net in addresses for endpoints in control if net in endpoints)


def _with_node(node: NodeRecord, lab: LabRecord) -> LabRecord:
    others = (other for other in lab.nodes if other.name != node.name)
    return dataclasses.replace(lab, nodes=(*others, node))


def _host(address_and_port: str) -> str:
    return address_and_port.rpartition(":")[0]


def _repeat_option(option: str, values: Any) -> tuple[str, ...]:
    return tuple(arg for value in values for arg in (option, value))


class Launch:
    """One start of a lab. Each process is recorded in lab.json as soon as it is spawned.

    The processes continue from any state that the folder holds. `previous` is the record of the
    last start, whose processes must have exited.
    """

    def __init__(
        self,
        topology: Topology,
        layout: Layout,
        programs: Programs,
        folder: Path,
        fabric: str,
        ready_within_s: float,
        previous: LabRecord | None = None,
    ) -> None:
        self.topology, self.layout, self.programs = topology, layout, programs
        self.folder, self.ready_within_s = folder, ready_within_s
        self.started: list[SpawnedProcess] = []
        self.record = LabRecord(
            name=topology.name,
            fabric=fabric,
            api="",
            state_dir=folder,
            boot_id=boot_id(),
            nodes=(),
            coordinators=(),
        )
        if previous is not None:  # keep its addresses, in case this start is interrupted too
            self.record = dataclasses.replace(
                previous.without_processes(), api="", boot_id=boot_id(), release=VERSION
            )
        if topology.san is None:  # a start that was to add one has failed
            self.record = dataclasses.replace(self.record, sans=())

    async def run(self, *, with_nodes: bool = True) -> LabRecord:
        """Without nodes, the cluster's configuration can be read, and no VM starts."""
        self.folder.chmod(0o700)  # a copied or unpacked folder may have lost its mode
        if not self.record.topology_path.exists():
            replace_file(self.record.topology_path, dump_topology(self.topology))
            create_drive_files(self.folder, self.topology)
        if self.topology.quorum.witness is not None and witness_lun(self.topology) is None:
            witness = self.record.witness_path(self.topology.quorum.witness.name)
            witness.mkdir(0o700, parents=True, exist_ok=True)
        ensure_cluster_secret(self.folder)
        nodes_folder = self.folder / "nodes"
        mark_full_stop({NodeName(node): nodes_folder / node for node in self.topology.nodes})
        write_networks(self.folder, self.layout.guests.values())
        urls = await self._start_etcd() if self.topology.store == "etcd" else ()
        chap = san_launching.write_chap(self.topology, self.folder / "chap.json")
        san = await self._start_san(chap) if self.topology.san is not None else None
        relay = self._start_relay()
        coordinators = await self._start_coordinators(urls)
        if relay is not None:  # started in parallel; agents need it to reach their peers
            await wait_until_ready(relay, self.ready_within_s)
        if not with_nodes:
            return self.record
        spawned = [
            self._spawn_agent(
                node,
                list(map(self._control_endpoints, coordinators)),
                san_launching.agent_options(self.topology, self.layout, node, san, chap),
            )
            for node in self.topology.nodes
        ]
        self._update_record(nodes=tuple(node for node, _ in spawned))
        if self.record.fabric == "loopback":
            await vm_switch.start_if_used(self.folder)
        reported = await self._all_ready([started for _, started in spawned])
        nodes = tuple(
            dataclasses.replace(node, ready=values)
            for (node, _), values in zip(spawned, reported, strict=True)
        )
        self._update_record(nodes=nodes, api=coordinators[0].ready["api"])
        return self.record

    async def add_agents(self, running: LabRecord) -> LabRecord:
        """Start the agents that a running lab lacks, and return its updated record."""
        known = {node.name for node in running.nodes}
        control = list(map(self._control_endpoints, running.coordinators))
        san = running.san if running.sans else None
        for name in self.topology.nodes:
            if name in known:
                continue
            chap = san_launching.write_chap(self.topology, self.folder / "chap.json")
            storage = san_launching.agent_options(self.topology, self.layout, name, san, chap)
            node, started = self._spawn_agent(name, control, storage)
            update_record(running, partial(_with_node, node))
            ready = await wait_until_ready(started, self.ready_within_s)
            node = dataclasses.replace(node, ready=ready)
            running = update_record(running, partial(_with_node, node))
        return running

    def write_listeners(self) -> Path:
        """Write the file of the relay's addresses, and return its path."""
        path = self.folder / "relay.json"
        replace_file(path, json.dumps(relay_plan.dump(relay_plan.layout_listeners(self.layout))))
        return path

    async def _all_ready(self, spawned: Sequence[SpawnedProcess]) -> list[dict[str, Any]]:
        """Wait for all ready lines. If several processes fail, raise the first error."""
        within_s = self.ready_within_s * max(1, len(spawned) / STARTS_PER_TIMEOUT)
        try:
            async with asyncio.TaskGroup() as group:
                waits = [
                    group.create_task(wait_until_ready(started, within_s)) for started in spawned
                ]
        except BaseExceptionGroup as several:
            # Not `except*`: before Python 3.11.4 it wraps a raised exception in another group.
            failed, others = several.split(StartFailed)
            if failed is None or others is not None:
                raise
            raise failed.exceptions[0] from None
        return [wait.result() for wait in waits]

    def _start_relay(self) -> SpawnedProcess | None:
        """Start the relay if the lab has shaped networks or VM clients; otherwise return None."""
        layout = self.layout
        listeners, vms = relay_plan.layout_listeners(layout), tuple(layout.vms.values())
        networks, path = layout.relayed, None
        if listeners or vms:
            networks = tuple(listener.network for listener in listeners)
            path = self.write_listeners()
        elif not networks:
            self.record = dataclasses.replace(self.record, relays=())  # its last start may have one
            return None
        argv = relay_argv(self.programs.relay, self.record, path, vms)
        started = self._spawn(RELAY, argv)
        namespace = self.layout.namespaces.get(RELAY, "")
        self._update_record(relays=(relay_record(started, argv, networks, namespace),))
        return started

    async def _start_etcd(self) -> tuple[str, ...]:
        """Start etcd, wait until every member has a leader, and return the client URLs."""
        if self.record.stores:
            members = etcd.recorded_members(self.record.stores[0].argv, self.layout.loop)
        else:
            members = etcd.allocate_members(len(ETCD_MEMBERS), self.layout.loop)
        # On netns, coordinators connect from their own namespaces.
        trusted = [
            at for name, at in self.layout.api_addresses.items() if name in self.layout.namespaces
        ]
        stores = []
        for member in members:
            data_dir = self.folder / "etcd" / member.name
            data_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
            argv = etcd.owner_only_argv(member, members, data_dir, self.topology.name, trusted)
            started = self._spawn(member.name, argv, reports_ready=False)
            stores.append(
                StoreRecord(
                    name=member.name,
                    pid=started.process.pid,
                    start_time=started.process.start_time,
                    addresses={},
                    argv=argv,
                    ready={"url": member.url},
                )
            )
            self._update_record(stores=tuple(stores))
        for store in stores:
            log = self.record.log_path(store.name)
            await etcd.until_healthy(store.url, self.ready_within_s, store.process, log)
        return tuple(store.url for store in stores)

    async def _start_san(self, chap: Sequence[str]) -> SanRecord:
        """Start the SAN and wait until it listens on all portals."""
        state_dir = self.folder / SAN
        state_dir.mkdir(mode=0o700, exist_ok=True)
        wanted = san_launching.requested_portals(self.layout)
        # A SAN in its own network namespace is out of other users' reach.
        access = ("--trust", "0.0.0.0/0") if SAN in self.layout.namespaces else ("--owner-only",)
        # Otherwise the first flush would wait for the whole copy to reach the machine's disk.
        temporary = ("--temporary",) if (self.folder / TEMPORARY_COPY).exists() else ()
        topology = self.topology
        if self.record.sans:
            topology = san_launching.named_as(topology, self.record.san)

        def argv(portals: Sequence[str]) -> tuple[str, ...]:
            values = san_launching.san_options(topology, state_dir, portals, chap)
            return (*self.programs.san, *values, *access, *temporary)

        started = self._spawn(SAN, argv(wanted))
        record = SanRecord(
            name=SAN,
            pid=started.process.pid,
            start_time=started.process.start_time,
            addresses=self.layout.san,
            namespace=self.layout.namespaces.get(SAN, ""),
            argv=argv(wanted),
            ready={},
            portals=(),
            target=san_launching.target_name(topology),
        )
        self._update_record(sans=(record,))
        reported = await wait_until_ready(started, self.ready_within_s)
        portals = san_launching.check_portals(reported, wanted)
        # Pin the ports so that agents find the SAN after a restart.
        known = dataclasses.replace(record, portals=portals, argv=argv(portals), ready=reported)
        self._update_record(sans=(known,))
        return known

    async def _start_coordinators(self, urls: Sequence[str]) -> tuple[CoordinatorRecord, ...]:
        spawned = [self._spawn_coordinator(name, urls) for name in self.layout.coordinators]
        self._update_record(coordinators=tuple(record for record, _ in spawned))
        reported = await self._all_ready([started for _, started in spawned])
        records = tuple(
            self._with_bound_ports(record, values, urls)
            for (record, _), values in zip(spawned, reported, strict=True)
        )
        self._update_record(coordinators=records)
        return records

    def _spawn_coordinator(
        self, name: str, urls: Sequence[str]
    ) -> tuple[CoordinatorRecord, SpawnedProcess]:
        ports, addresses = self.layout.ports, self.layout.coordinators[name]
        state_dir = self.folder / name
        state_dir.mkdir(mode=0o700, exist_ok=True)
        hosts = map(self.layout.bind_address, addresses.values())
        wanted = tuple(f"{host}:{ports.control}" for host in hosts)
        api = f"{self.layout.api_addresses[name]}:{ports.api}"
        argv = self.programs.coordinator_argv(
            self.topology,
            name,
            state_dir,
            wanted,
            api,
            urls,
            self.layout.vms,
            guests=self.layout.guests,
        )
        argv = self._with_log_rotation(self._with_secret(argv))
        started = self._spawn(name, argv)
        record = CoordinatorRecord(
            name=name,
            pid=started.process.pid,
            start_time=started.process.start_time,
            addresses=addresses,
            namespace=self.layout.namespaces.get(name, ""),
            control=(),
            argv=argv,
            ready={},
        )
        return record, started

    def _with_bound_ports(
        self, record: CoordinatorRecord, reported: dict[str, Any], urls: Sequence[str]
    ) -> CoordinatorRecord:
        """Return the record of a ready coordinator, with the ports that it bound."""
        try:
            control, api = tuple(map(str, reported["control"])), str(reported["api"])
        except (KeyError, TypeError) as exc:
            raise StartFailed(f"the coordinator's ready line lacks {exc}") from exc
        wanted = sorted(map(self.layout.bind_address, record.addresses.values()))
        if sorted(map(_host, control)) != wanted:
            raise StartFailed(f"the coordinator listens on {control}, not on {wanted}")
        # Pin the ports so that agents find the coordinator after a restart.
        restart_argv = self.programs.coordinator_argv(
            self.topology,
            record.name,
            self.folder / record.name,
            control,
            api.removeprefix("http://").rstrip("/"),
            urls,
            self.layout.vms,
            guests=self.layout.guests,
        )
        argv = self._with_log_rotation(self._with_secret(restart_argv))
        return dataclasses.replace(record, control=control, argv=argv, ready=reported)

    def _with_log_rotation(self, argv: Sequence[str]) -> tuple[str, ...]:
        """A lab has no resident supervisor, so its coordinators rotate the logs of all programs."""
        return (*argv, "--rotate-logs", str(self.folder / "logs"))

    def _control_endpoints(self, coordinator: CoordinatorRecord) -> dict[str, str]:
        """Return the ADDR:PORT at which agents reach the coordinator, by network."""
        ports = dict(at.rsplit(":", 1) for at in coordinator.control)
        return {
            net: f"{address}:{ports[self.layout.bind_address(address)]}"
            for net, address in coordinator.addresses.items()
        }

    def _spawn_agent(
        self, node: str, control: Sequence[Mapping[str, str]], storage: Sequence[str]
    ) -> tuple[NodeRecord, SpawnedProcess]:
        state_dir = self.folder / "nodes" / node
        state_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
        argv = self.programs.agent_argv(
            self.topology, self.layout, node, state_dir, control, storage
        )
        argv = self._with_secret(argv)
        argv = (*argv, *vm_switch.agent_options(self.layout, node, self.folder))
        argv = (*argv, "--relay-socket", str(self.folder / RELAY_SOCKET))
        argv = (*argv, "--lab-folder", str(self.folder))
        if (rate := self.topology.nodes[node].clock) is not None:
            argv = (*argv, "--clock", str(create_clock(self.folder, node, rate)))
        started = self._spawn(node, argv)
        record = NodeRecord(
            name=node,
            pid=started.process.pid,
            start_time=started.process.start_time,
            addresses=self.layout.nodes[node],
            namespace=self.layout.namespaces.get(node, ""),
            argv=argv,
            ready={},
        )
        return record, started

    def _with_secret(self, argv: tuple[str, ...]) -> tuple[str, ...]:
        return (*argv, "--secret-file", str(secret_path(self.folder)))

    def _spawn(
        self, name: str, argv: tuple[str, ...], *, reports_ready: bool = True
    ) -> SpawnedProcess:
        started = spawn(
            name,
            argv,
            self.record.log_path(name),
            reports_ready=reports_ready,
            namespace=self.layout.namespaces.get(name, ""),
        )
        self.started.append(started)
        return started

    def _update_record(self, **changes: Any) -> None:
        self.record = dataclasses.replace(self.record, **changes)
        write_record(self.record)

    async def undo(self) -> None:
        await kill(started.process for started in self.started)
        for started in self.started:
            started.pipe.close()

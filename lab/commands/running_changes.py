"""Give the programs of a running lab new links and nodes, without touching a running agent."""

import dataclasses
from collections.abc import Sequence

from cli.io.client import Client
from lab.common.polling import until
from lab.deploy import supervisor
from lab.deploy.launch import Launch, Programs, with_links
from lab.deploy.leaders import leading_api
from lab.deploy.provisioning import Note
from lab.faults.wires import faults as network_faults
from lab.net.fabric.layout import Layout
from lab.net.loopback.fabric import running_layout
from lab.net.relay.plan import relayed_networks
from lab.process.home import LabRecord, update_record
from lab.process.spawn import terminate
from lab.topology.changes import Change, Kind, compare, settings_of
from lab.topology.topology import Topology

MIGRATIONS_TIMEOUT_S = 120.0


def reason_to_stop(
    record: LabRecord, stored: Topology, topology: Topology, lacking: Sequence[Change]
) -> str:
    """Return why the lab must be stopped for the topology, or "" if it can keep running.

    `lacking` has the START changes that no command has made.
    """
    changes = compare(settings_of(stored), settings_of(topology))
    if _services(stored) != _services(topology):
        lacking = [change for change in changes if change.kind is Kind.START]
    removed = [change for change in changes if change.matches("nodes.* removed")]
    if lacking or removed:
        return "; ".join(map(str, [*lacking, *removed]))
    changes = [change for change in changes if change.kind in (Kind.LINK, Kind.NODE)]
    if not changes:
        return ""
    listed = "; ".join(map(str, changes))
    if record.fabric == "loopback":
        relayed = record.relays[0].networks if record.relays else ()
        if direct := [name for name in relayed_networks(topology) if name not in relayed]:
            return f"{listed}; the lab was started without a relay on {', '.join(direct)}"
        if running_layout(topology, record).vms != running_layout(stored, record).vms:
            return f"{listed}; the lab was started without virtual switches"
    elif any(change.kind is Kind.NODE for change in changes):
        return f"{listed}; a new node changes the addresses of the {record.fabric} fabric"
    return ""


def _services(topology: Topology) -> dict[str, object]:
    """Return what a start derives from roles and switches, and no command sets up."""
    return {
        "portals": topology.networks_of_san,
        "clients": [net for net in topology.networks if topology.role(net) == "ClusterAndClient"],
        "has_switches": any(node.switches for node in topology.nodes.values()),
    }


async def update_programs(record: LabRecord, topology: Topology, note: Note) -> LabRecord:
    """Make the programs follow the stored `topology`. This is idempotent."""
    if record.fabric == "loopback":
        record = await _update_loopback(record, topology, running_layout(topology, record))
    else:
        network_faults.follow_topology(record)
    for coordinator in record.coordinators:
        argv = with_links(coordinator.argv, topology)
        if argv != coordinator.argv:
            note(
                f"{record.name}: restarting {coordinator.name} for the new links; VMs keep running"
            )
            record = await _restart_coordinator(record, coordinator.name, argv)
    return record


async def _update_loopback(record: LabRecord, topology: Topology, layout: Layout) -> LabRecord:
    launch = Launch(
        topology, layout, Programs(), record.state_dir, record.fabric, supervisor.READY_TIMEOUT_S
    )
    if record.relays:
        launch.write_listeners()
        network_faults.follow_topology(record)
    return await launch.add_agents(record)


async def _restart_coordinator(record: LabRecord, name: str, argv: tuple[str, ...]) -> LabRecord:
    """A coordinator shows the links and predicts from them, and has them from its command line."""

    async def is_idle() -> bool | None:
        vms = await Client(await leading_api(record)).vms()
        return not any(vm["attempt"] for vm in vms) or None

    def with_argv(now: LabRecord) -> LabRecord:
        coordinators = tuple(
            dataclasses.replace(other, argv=argv) if other.name == name else other
            for other in now.coordinators
        )
        return dataclasses.replace(now, coordinators=coordinators)

    failure = "run hvlab up again once no VM migrates: the migrations did not end"
    await until(failure, is_idle, MIGRATIONS_TIMEOUT_S)
    await terminate([record.coordinator(name).process], supervisor.STOP_TIMEOUT_S)
    return await supervisor.restart_coordinator(update_record(record, with_argv), name)

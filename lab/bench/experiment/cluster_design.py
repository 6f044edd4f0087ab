"""What follows from the cluster settings of a file: its lab, its results, and its mistakes."""

import re
from collections.abc import Collection, Iterator, Sequence

from coordinator.migration.io.schemas import MigrateBody
from coordinator.properties import PROPERTIES
from lab.bench.experiment import actions
from lab.bench.experiment.case import Case
from lab.bench.experiment.cluster_settings import ALL_NETWORKS, LINK_SETTING, ClusterSettings
from lab.bench.experiment.testbed import HEADROOM_BYTES
from lab.deploy.cluster import THREE_NETWORKS, make_topology
from lab.faults.live import CLOCK, LIVE_FAULTS, RELAY, TargetKind
from lab.faults.roles import is_role
from lab.topology.checks import ETCD_MEMBERS, check
from lab.topology.marked_yaml import did_you_mean
from lab.topology.parts import check_property
from lab.topology.topology import Topology
from protocol.units import exact_size, plural
from protocol.windows.personalities import Personality
from protocol.workload import parse_workload, uses_disk

Problem = tuple[str, str]
"""A setting, and what is wrong with it."""

LIGHT_WORKLOAD = "uniform:rate=64KiB/s"
"""An idle guest has no process, so nothing would show when it stops."""

_LINK_CONDITIONS = ("link", "link_delay", "link_loss", "migration_network")
_OF_ONE_MIGRATION = ("reuse", "competing_traffic", "competing_network")


def default_workload(settings: ClusterSettings) -> str:
    action = settings.action
    return "idle" if action.migrates_live and not action.fault else LIGHT_WORKLOAD


def default_topology(cases: Sequence[Case]) -> Topology:
    """Return the smallest cluster that survives the loss of a node and has what the cases need."""
    faults = {case.settings.action.fault for case in cases}
    lun_mib = 2 * (max(case.volume_bytes for case in cases) >> 20) + 1024
    volumes = range(1, max(case.settings.volumes_needed for case in cases) + 1)
    luns = [f"{{name: data{number}, size: {lun_mib}MiB, use: volume}}" for number in volumes]
    lines = [f"personality: {_oldest_personality(cases)}"]
    if "cut-witness" in faults:
        luns.append("{name: quorum1, size: 64MiB}")
        lines.append("quorum: {mode: NodeAndDiskMajority, witness: {disk: quorum1}}")
    elif "witness-down" in faults:
        lines.append("quorum: {mode: NodeAndFileShareMajority, witness: {share: quorum1}}")
    networks = THREE_NETWORKS
    if luns:
        lines.append(f"san: {{luns: [{', '.join(luns)}]}}")
        networks += "  storage: {subnet: 10.0.8.0/24, role: None}\n"
    memory_bytes = max(case.memory_bytes * case.settings.vms for case in cases)
    return make_topology(
        3,
        memory=exact_size(memory_bytes + HEADROOM_BYTES),
        delay="1s",
        kept=exact_size(memory_bytes) if any(case.options.get("reuse") for case in cases) else "",
        switch="external" if any(case.serves_clients for case in cases) else "",
        clock="1.0" if any(case.settings.action.needs == CLOCK for case in cases) else "",
        networks=networks,
        more="\n".join(lines),
    )


def _oldest_personality(cases: Sequence[Case]) -> str:
    properties = {pair for case in cases for pair in case.settings.properties.items()}
    for personality in Personality:
        if not any(check_property(name, value, personality.value) for name, value in properties):
            break
    return personality.value


def needs_relay(case: Case) -> bool:
    return case.changes_links or case.settings.action.needs == RELAY


def with_links(topology: Topology, settings: ClusterSettings) -> Topology:
    networks = {
        name: network.model_copy(
            update={key: value or None for key, value in settings.link_of(name).items()}
        )
        for name, network in topology.networks.items()
    }
    return topology.model_copy(update={"networks": networks})


def default_results(cases: Sequence[Case]) -> list[str]:
    """Return the results to plot. The first is the main one, which every case has."""
    if any(case.qemu for case in cases):
        # hvlab's copy time omits the gaps between rounds, which would favour it against QEMU.
        return ["transfer_s", "blackout_s", "wire_bytes"]
    first, *others = map(_results_of, cases)
    shared = [result for result in first if all(result in other for other in others)]
    return shared or ["outage_s", "total_s"]


def _results_of(case: Case) -> list[str]:
    settings = case.settings
    if settings.is_one_migration:
        results = ["copy_s", "blackout_s", "wire_bytes"]
    elif settings.action.operation == actions.NONE and case.workload != "idle":
        results = ["outage_s"]
    else:
        results = ["total_s", "outage_s"]
    felt = ["client_wait_s"] if settings.clients else []
    workload = parse_workload(case.workload)
    if settings.clients and workload.others:
        felt.append("response_p99_s")
    if uses_disk(workload):
        felt += ["disk_stall_s", "disk_bytes_per_s"]
    only_waits = settings.action.operation == actions.NONE and not settings.action.fails_source
    return [*felt, *results] if only_waits else [*results, *felt]


def find_unusable(case: Case, stated: Collection[str]) -> Iterator[Problem]:
    """Yield those of the `stated` settings that the case's action or guest cannot use."""
    settings = case.settings
    action = settings.action
    for key in stated:
        if not _can_use(settings, key):
            what = f"{action.fault or action.operation} with {plural(settings.vms, 'VM')}"
            remedy = "remove it, or set it only in the entries of cases that can"
            if action.operation == actions.DRAIN and key in MigrateBody.model_fields:
                remedy = "a drain follows cluster properties, such as MigrationRate"
            elif key.startswith("link"):
                remedy = "it is the link of live migrations; set one such as networks.csv.rate"
            yield key, f"the action {what} cannot use {key}: {remedy}"
        if key in ("disks", "disk_in_use", "disk_kind", "redirected") and "disk" not in stated:
            yield key, "the VMs have no disk: add one, such as disk: 64MiB"
    if settings.redirected and not settings.disk:
        yield "redirected", "the VMs have no disk: add one, such as disk: 64MiB"
    if settings.disk_in_use > settings.disk:
        yield "disk_in_use", f"it exceeds the disk's {exact_size(settings.disk)}: raise disk"
    if settings.disk_in_use and parse_workload(case.workload).parts[-1].name == "database":
        yield "disk_in_use", "a database cannot start on a disk with other data: use ledger"
    if settings.clients and not case.serves_clients:
        yield "clients", "only the workload service answers clients: add it, as in service+uniform"
    if action.fault == "kill-guest" and case.workload == "idle":
        yield "workload", "an idle guest has no process to kill: choose another workload"


def _can_use(settings: ClusterSettings, key: str) -> bool:
    action = settings.action
    if key == "qemu":
        return False
    if key in _OF_ONE_MIGRATION:
        return settings.is_one_migration
    if key in MigrateBody.model_fields:
        return action.operation == actions.LIVE_MIGRATION
    if key in _LINK_CONDITIONS or (key in PROPERTIES and "Migration" in key):
        return action.migrates_live
    return True


def find_invalid_properties(case: Case, topology: Topology) -> Iterator[Problem]:
    for name, value in case.settings.properties.items():
        if problem := check_property(name, value, topology.personality):
            yield name, problem


def find_missing(case: Case, topology: Topology) -> Iterator[Problem]:
    """Yield the settings that a new lab of this topology cannot provide."""
    settings = case.settings
    for key in settings.stated():
        match = LINK_SETTING.fullmatch(key)
        if match and match[1] not in (ALL_NETWORKS, *topology.networks):
            yield key, f"unknown network {match[1]!r}: {did_you_mean(match[1], topology.networks)}"
    if settings.networks:
        for _, problem in check(with_links(topology, settings)):
            yield next(filter(LINK_SETTING.fullmatch, settings.stated())), problem
    volumes = sum(lun.use == "volume" for lun in topology.san.luns) if topology.san else 0
    if volumes < settings.volumes_needed:
        needed = plural(settings.volumes_needed, "shared volume")
        yield "topology", f"it needs {needed}: add a LUN with use: volume"
    ends = [topology.nodes[name] for name in topology.members[:2]]
    if any(node.memory < settings.vms * case.memory_bytes for node in ends):
        yield "vms", "the VMs do not fit on one node: use fewer or smaller ones"
    if case.serves_clients and not set(ends[0].switches) & set(ends[1].switches):
        yield "topology", "its first two nodes share no switch: add switches: [external]"
    if settings.action.fault:
        yield from _unknown_targets(settings.action, topology)


def _unknown_targets(action: actions.Action, topology: Topology) -> Iterator[Problem]:
    networks = [str(action.options.get("network", ""))]
    hosts = [str(action.options.get(key, "")) for key in ("peer", "node")]
    if LIVE_FAULTS[action.fault].target_kind is TargetKind.NETWORK:
        networks.append(action.target)
    else:
        hosts += re.split("[ ,|]", action.target)
    for name in filter(None, networks):
        if name not in topology.networks:
            yield "action", f"unknown network {name!r}: {did_you_mean(name, topology.networks)}"
    known = [*topology.nodes, *topology.coordinators, "coordinator"]
    known += ["san"] if topology.san else []
    known += ETCD_MEMBERS if topology.store == "etcd" else []
    for name in filter(None, hosts):
        if name not in known and not is_role(name):
            hint = did_you_mean(name, [actions.SOURCE, actions.TARGET, *known])
            yield "action", f"unknown host {name!r}: {hint}"

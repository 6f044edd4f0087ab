"""Check that all faults have healed, by inspecting the cluster and not the fault objects."""

from collections.abc import Iterator

from lab.verify.simulation.cluster import SimCluster
from lab.verify.simulation.witness import SimWitness
from protocol.units import plural


def unhealed_faults(cluster: SimCluster) -> list[str]:
    """Return a message for each fault that is still in effect."""
    return [*_network_faults(cluster), *_process_faults(cluster), *_storage_faults(cluster)]


def _network_faults(cluster: SimCluster) -> Iterator[str]:
    net, config = cluster.net, cluster.config
    if net.cut_count:
        yield f"still cut: {plural(net.cut_count, 'network path')}"
    if net.extra_delay_s:
        yield f"still delayed: {plural(len(net.extra_delay_s), 'network path')}"
    if net.noise != config.network_noise:
        yield "the network is still faulty"
    if cluster.pages_per_s != config.pages_per_s:
        yield "bandwidth is still limited"


def _process_faults(cluster: SimCluster) -> Iterator[str]:
    for node, machine in cluster.machines.items():
        if machine.agent is None:
            yield f"{node} is not running"
        elif machine.agent.frozen or machine.workers_frozen:
            yield f"{node} is still paused"
        if machine.clock.rate != machine.clock.base_rate:
            yield f"the clock of {node} is still drifting"
    running = [
        coordinator.process for coordinator in cluster.coordinators.values() if coordinator.process
    ]
    if not running:
        yield "no coordinator is running"
    elif any(process.frozen for process in running):
        yield "a coordinator is still paused"


def _storage_faults(cluster: SimCluster) -> Iterator[str]:
    for name, coordinator in cluster.coordinators.items():
        if coordinator.store.is_in_outage or coordinator.store.noise != cluster.config.store_noise:
            yield f"the store connection of {name} is still faulty"
    for path, witness in cluster.witnesses.items():
        if witness.is_down or witness.noise is not SimWitness.RELIABLE:
            yield f"the witness at {path} is still down or faulty"
    if cluster.san is not None and not cluster.san.is_healthy:
        yield "the SAN is still down, slow or cut off"

"""What is still hurt in a simulated lab: the proof that a fault has healed, whichever it was."""

from collections.abc import Iterator

from lab.simulation.cluster import SimCluster
from lab.simulation.witness import SimWitness


def wounds(cluster: SimCluster) -> list[str]:
    """A sentence for each; none where all that was ever broken is whole again."""
    return [*_of_wires(cluster), *_of_programs(cluster), *_of_storage(cluster)]


def _of_wires(cluster: SimCluster) -> Iterator[str]:
    net, setting = cluster.net, cluster.setting
    if net.cuts:
        yield f"{net.cuts} ways are still cut"
    if net.longer_s:
        yield f"{len(net.longer_s)} ways are still slow"
    if net.weather != setting.weather:
        yield "datagrams are still lost"
    if cluster.pages_per_s != setting.pages_per_s:
        yield "wires are still narrow"


def _of_programs(cluster: SimCluster) -> Iterator[str]:
    for node, machine in cluster.machines.items():
        if machine.agent is None:
            yield f"{node} does not run"
        elif machine.agent.frozen or machine.workers_frozen:
            yield f"{node} still sleeps"
        if machine.clock.rate != machine.clock.own_rate:
            yield f"the clock of {node} is still off"
    running = [place.process for place in cluster.coordinators.values() if place.process]
    if not running:
        yield "no coordinator runs"
    elif any(process.frozen for process in running):
        yield "a coordinator still sleeps"


def _of_storage(cluster: SimCluster) -> Iterator[str]:
    for name, place in cluster.coordinators.items():
        if place.store.is_out or place.store.trouble != cluster.setting.trouble:
            yield f"{name} is still kept from its store"
    for path, witness in cluster.witnesses.items():
        if witness.is_down or witness.trouble is not SimWitness.CALM:
            yield f"the witness at {path} is still hurt"
    if cluster.san is not None and not cluster.san.is_well:
        yield "the san is still hurt"

"""L16 and L18: while the faults do not change, views, boots, terms and the status settle."""

from lab.verify.simulation.cluster import SimCluster, answering_coordinator
from lab.verify.simulation.violation import Violation
from tests.rigs.sim.invariants.status import status_bound_s

SAMPLE_INTERVAL_S = 5.0


def check_stability(cluster: SimCluster, watch_s: float, timers_s: float = 0.0) -> None:
    """Let the cluster react to its faults, and raise Violation if it changes in the next `watch_s`.

    `timers_s` is the sum of the resiliency period and the quarantine, where the cluster has them.
    Random loss of messages is a fault that changes, so the cluster must have none.
    """
    timing, world = cluster.config.timing, cluster.world
    began_s = world.now
    cluster.run(status_bound_s(timing) + timing.grace_s + timers_s)
    settled = _observe(cluster)
    leadership = _leadership(cluster)
    world.run_while(
        lambda: _observe(cluster) == settled and _leadership(cluster) == leadership,
        world.now + watch_s,
        SAMPLE_INTERVAL_S,
    )
    changes = [
        f"{subject} went from {settled.get(subject, 0)} to {number}"
        for subject, number in _observe(cluster).items()
        if number != settled.get(subject)
    ]
    lasted = f"{world.now - began_s:.0f} s after the faults last changed"
    if changes:
        raise Violation("L16", f"{'; '.join(changes)}, {lasted}")
    if _leadership(cluster) != leadership:
        raise Violation("L18", f"{leadership} was followed by {_leadership(cluster)}, {lasted}")


def _leadership(cluster: SimCluster) -> str:
    answering = answering_coordinator(cluster)
    has_quorum = answering is not None and answering[1].quorum["has_quorum"]
    return f"term {cluster.store.term} {'with' if has_quorum else 'without'} quorum"


def _observe(cluster: SimCluster) -> dict[str, int]:
    """Return numbers that only grow, so that a change between two samples cannot be missed."""
    checker = cluster.checker
    return {
        "the view": 0 if checker.view is None else checker.view["number"],
        **{f"the boots of {vm}": count for vm, count in checker.boots.items()},
    }

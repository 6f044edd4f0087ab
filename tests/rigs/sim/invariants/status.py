"""L10: once the faults stop changing, healed or not, the status agrees with what really runs."""

import math
from collections.abc import Iterator

from lab.verify.simulation.cluster import SimCluster, answering_coordinator
from lab.verify.simulation.violation import Violation
from lab.verify.simulation.witness import witness_path
from protocol.api.vms import Vm
from protocol.names import Hold, NodeName, Timing

SAMPLES = 8
"""A difference counts if this many samples, one second apart, all show it. Reports take time."""


def status_bound_s(timing: Timing) -> float:
    """Return how long the status may lag: a lease, a witness takeover and a restart wait."""
    return 3 * timing.grant_s + timing.witness_hold_s + timing.arbitration_max_s


def check_status(cluster: SimCluster, wait_s: float | None = None) -> None:
    """Run for the bound, or for `wait_s`, and raise Violation if the status is then still wrong."""
    cluster.run(status_bound_s(cluster.config.timing) if wait_s is None else wait_s)
    check_vote_counts(cluster)
    lasting = set(status_differences(cluster))
    for _ in range(_sample_count(cluster) - 1):
        if not lasting:
            return
        cluster.run(1.0)
        lasting &= set(status_differences(cluster))
    if lasting:
        raise Violation("L10", "; ".join(sorted(lasting)))


def _sample_count(cluster: SimCluster) -> int:
    """An unreliable witness can end a disk-only quorum at any time, which restarts the bound."""
    view = cluster.checker.view
    is_disk_only = view is not None and not any(dict(view["votes"]["votes"]).values())
    is_unreliable = any(each.noise != each.RELIABLE for each in cluster.witnesses.values())
    if is_disk_only and is_unreliable:
        return math.ceil(status_bound_s(cluster.config.timing))
    return SAMPLES


def check_vote_counts(cluster: SimCluster) -> None:
    """I40: the status's voters, counts and verdict agree. Unlike L10, this allows no delay."""
    if (answering := answering_coordinator(cluster)) is None:
        return
    _, snapshot = answering
    quorum = snapshot.quorum
    present = quorum["present"]
    counts = f"{present} of {quorum['votes']} votes ({quorum['needed']} needed)"
    if quorum["has_quorum"] != (2 * present > quorum["votes"]):
        raise Violation("I40", f"the status shows {counts}, but has_quorum={quorum['has_quorum']}")
    voters = (*quorum["nodes"], quorum["witness"])
    counted = sum(voter["votes"] for voter in voters if voter and voter["counted"])
    if counted != present:
        raise Violation("I40", f"the status shows {counts}, but its voters have {counted}")


def watch_vote_counts(cluster: SimCluster) -> None:
    """Check I40 once a second from now on."""
    check_vote_counts(cluster)
    cluster.world.after(1.0, watch_vote_counts, cluster)


def status_differences(cluster: SimCluster) -> Iterator[str]:
    """Yield each statement of the status that the machines and workers contradict right now."""
    if (answering := answering_coordinator(cluster)) is None:
        return
    coordinator, snapshot = answering
    awake = {n: m for n, m in cluster.machines.items() if m.agent and not m.agent.frozen}
    leased = {n for n, m in awake.items() if m.agent and m.agent.lease.end_s > m.clock.now}
    # Without its store a coordinator cannot lead, and so gets no reports.
    is_informed = not coordinator.store.is_in_outage
    in_contact = {n for n in leased if is_informed and _is_connected(cluster, n, coordinator.host)}
    has_quorum = snapshot.quorum["has_quorum"]
    if has_quorum and not leased and (is_informed or snapshot.leads):
        yield "the status shows quorum, but no node has a lease"
    is_stopped = (cluster.store.get("cluster").value or {}).get("stopped")  # leases continue
    if not has_quorum and not is_stopped and _have_majority(cluster, in_contact):
        yield f"the status shows no quorum, but {', '.join(sorted(in_contact))} have leases"
    known = in_contact if has_quorum else set()
    for node in snapshot.nodes:
        name, state = node["name"], node["state"]
        if state in ("Up", "Paused") and name not in awake:
            yield f"{name} is shown as {state}, but its agent does not run"
        if state == "Down" and name in known:
            yield f"{name} is shown as Down, but it has a lease and reaches the coordinator"
    for vm in snapshot.vms:
        yield from _vm_differences(cluster, vm, known)


def _vm_differences(cluster: SimCluster, vm: Vm, known: set[NodeName]) -> Iterator[str]:
    name, state = vm["name"], vm["state"]
    copies = [(n, w) for n, m in cluster.machines.items() for w in m.workers if w.vm == name]
    running = {node for node, worker in copies if worker.is_running()}
    # A migration or a stalled disk pauses a guest that stays Online; `holds` shows why.
    held = {node for node, worker in copies if worker.holds is not Hold.NONE}
    if state == "Online" and vm["node"] not in running | held:
        yield f"{name} is shown as Online on {vm['node']}, but does not run there"
    if state not in ("Online", "OfflinePending") and running & known:
        yield f"{name} is shown as {state}, but runs on {min(running)}"


def _is_connected(cluster: SimCluster, node: NodeName, host: str) -> bool:
    return any(
        not cluster.net.is_cut((network, node, host))
        and not cluster.net.is_cut((network, host, node))
        for network in cluster.networks
    )


def _have_majority(cluster: SimCluster, nodes: set[NodeName]) -> bool:
    """Return whether the nodes, with a witness that one holds, have a majority of the votes."""
    view = cluster.checker.view
    if view is None or not view["held"]:
        return False
    config = view["votes"]
    votes, witness_votes = dict(config["votes"]), config["witness_votes"]
    present = sum(votes.get(node, 0) for node in nodes)
    if config["witness"]:
        witness = cluster.witnesses[config["witness"][2]]
        record = witness.record
        # The record goes on naming a holder that is cut off, and so cannot renew its hold.
        able = {node for node in nodes if not cluster.net.is_cut(witness_path(node))}
        if record is not None and record.holder and record.node in able and not witness.is_down:
            present += witness_votes
    return bool(2 * present > sum(votes.values()) + witness_votes)

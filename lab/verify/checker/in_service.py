"""L21: by the end of the record, nodes and volumes are back in service and VMs have failed back."""

import math
from collections.abc import Iterator

from lab.verify.checker.constraints import Question, keeps_soft_affinity, obstacle
from lab.verify.checker.down import cluster_obstacles, lost_nodes, overdue, overdue_move
from lab.verify.checker.evidence import Evidence, evidence_on
from lab.verify.checker.finding import NotCheckable
from lab.verify.checker.identity import CREATION_EVENTS
from lab.verify.checker.model.known import known_of
from lab.verify.checker.model.node_states import PAUSED, node_states_of
from lab.verify.checker.moves import Kind, whereabouts_of
from lab.verify.checker.outages import failover_bound_s
from lab.verify.checker.outside import describe_origin, latest_faults
from lab.verify.checker.quiet import last_cause_s, last_change_s
from lab.verify.checker.record import (
    Attempt,
    Line,
    Networks,
    Outside,
    Record,
    Request,
    Status,
    View,
)
from lab.verify.checker.requests import DROPS_CLUSTER, DROPS_NODE, TAKES_STORAGE, accepted_requests
from lab.verify.checker.uplinks import moves_off_lost_links
from lab.verify.checker.waits import BOUNDS_S, DEFAULT
from protocol.event_ids import EventId

MAY_KEEP_NODES_OUT = (*DROPS_CLUSTER, *DROPS_NODE, "setNetwork", "updateFunctionalLevel")
MAY_KEEP_VOLUMES_OFFLINE = (*DROPS_CLUSTER, *TAKES_STORAGE, "stopResource", "failResource")


def check_in_service(record: Record) -> Iterator[Evidence]:
    statuses = [line for line in record.lines_of(Status) if line.has_quorum is not None]
    if not record.lines_of(Outside) or not statuses or not record.lines_of(View):
        raise NotCheckable("the record has no faults and requests")
    requests = accepted_requests(record)
    starts = [each for each in requests if each.operation in ("stopCluster", "startCluster")]
    if starts and not (starts[-1].operation == "startCluster" and starts[-1].is_done):
        raise NotCheckable("the cluster is stopped at the end")
    if record.events(EventId.DATABASE_RESTORED) or record.lines_of(Outside)[0].has_slow_links:
        raise NotCheckable("its database was restored, or its links are slow")
    if due := list(moves_off_lost_links(record)):
        yield from due
        return
    if reason := next(cluster_obstacles(record), ""):
        raise NotCheckable(reason)
    if any(fault.ended_s is None and not fault.silences for fault in latest_faults(record)):
        raise NotCheckable("a fault is still active")
    if lost_nodes(record) and not statuses[-1].has_quorum:
        raise NotCheckable("the cluster has lost nodes and its quorum")
    yield from _failbacks(record)
    yield from _nodes(record, statuses, requests)
    yield from _volumes(record, statuses[-1], requests)


def _nodes(record: Record, statuses: list[Status], requests: list[Request]) -> Iterator[Evidence]:
    """A node that was a member in this record, and that nothing keeps out, is one at its end."""
    end_s = record.lines[-1].at
    if any(each.operation in MAY_KEEP_NODES_OUT for each in requests):
        return
    has_lost_its_state = any(fault.name == "wipe-state" for fault in latest_faults(record))
    lost = lost_nodes(record)
    for node, state in statuses[-1].nodes.items():
        periods = node_states_of(record).during(node, (end_s, end_s))
        if node in lost or any(period.state != PAUSED for period in periods):
            continue
        member = [line for line in statuses if line.nodes.get(node) in ("Up", "Paused")]
        if state in ("Up", "Paused"):
            yield evidence_on(node, 1, "nodes")
        elif member and not has_lost_its_state:
            yield _judge(record, f"{node} is {state}, but should be Up", statuses[-1], "join")


def _volumes(record: Record, status: Status, requests: list[Request]) -> Iterator[Evidence]:
    """A volume that was Online since the last request that may stop it is Online at the end."""
    known = known_of(record)
    end_s = record.lines[-1].at
    stops_s = (
        each.ended_s or math.inf for each in requests if each.operation in MAY_KEEP_VOLUMES_OFFLINE
    )
    stopped_s = max(stops_s, default=-math.inf)
    failures = (EventId.DISK_MISSING, EventId.DISK_UNREADABLE, EventId.DISK_OWNER_GAVE_UP)
    if "Up" not in status.nodes.values() or record.events(*failures, EventId.VOLUME_FAILED):
        return
    for volume in known.objects("volume", (end_s, end_s)):
        lines = known.shown("volume", volume, (-math.inf, end_s))
        states = [line.facts.get("state") for line in lines if line.at > stopped_s]
        last = lines[-1]
        if last.facts.get("state") == "Online":
            yield evidence_on(volume, 1, "volumes")
        elif "Online" in states[stopped_s > record.lab.at :]:
            text = f"{volume} is {last.facts.get('state')}, but should be Online"
            yield _judge(record, text, last, "volume")


def _failbacks(record: Record) -> Iterator[Evidence]:
    """A VM that has failed over returns when a better preferred owner is back, if it is set to."""
    known = known_of(record)
    end_s = record.lines[-1].at
    whereabouts = whereabouts_of(record)
    migrated = {line.vm for line in record.lines_of(Attempt)}
    created = {event.vm for event in record.events(*CREATION_EVENTS)}
    joined_s = {event.node: event.at for event in record.events(EventId.NODE_JOINED)}
    networks = record.lines_of(Networks)
    # A failback waits for minutes after another, and a migration may have been one.
    for move in {move.vm: move for move in whereabouts.moves}.values():
        vm = move.vm
        during = (move.during[1], end_s)
        last = whereabouts.stay(vm, math.inf).event
        policy = known.setting("vm", vm, "group.autofailbacktype", during)
        if move.kind is not Kind.FAILOVER or vm in migrated or vm not in created:
            continue
        if policy is None or not policy.value or last is None or last.id != EventId.GROUP_ONLINE:
            continue
        has_window = known.value("vm", vm, "group.failbackwindowstart", during) != DEFAULT
        may_migrate = known.value("node", move.target, "migration_enabled", during)
        if has_window or not (may_migrate and networks and networks[-1].names):
            continue
        order = [*(known.names("vm", vm, "group.preferredowners", during) or ()), move.target]
        since_s = last_change_s(record)
        for node in order[: order.index(move.target)]:
            question = Question(record, vm, node, (since_s, end_s), is_live=True)
            is_back = joined_s.get(node, -math.inf) > move.during[1]
            if is_back and not (obstacle(question) or any(keeps_soft_affinity(question))):
                origin = describe_origin(record, policy.since)
                text = f"{vm} is on {move.target}, but should have failed back to {node}: {origin}"
                yield overdue_move(record, vm, text, policy.since, since_s)
                break


def _judge(record: Record, text: str, line: Line, kind: str) -> Evidence:
    view = record.lines_of(View)[-1]
    bound_s = BOUNDS_S[kind] + failover_bound_s(record, len(view.votes), view.witness_votes > 0)
    since_s = max(line.at if kind == "volume" else 0.0, last_cause_s(record))
    return overdue(record, text.split()[0], text, line, since_s, bound_s)

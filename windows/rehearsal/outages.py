"""The rules about outages that hold for every run: quorum holds, and no VM stops unasked."""

from collections.abc import Collection, Iterator
from math import ceil, inf

from protocol.client.calls import Call
from protocol.event_ids import EventId
from protocol.naming import same_name
from windows.rehearsal.findings import Code, Cure, Harm
from windows.rehearsal.run import NODE_LOST_EVENTS, NODE_STOPS, Run, is_about
from windows.rehearsal.snapshot import Row
from windows.rehearsal.stops import Manner, Stop, find_stops
from windows.rehearsal.story import list_names
from windows.rehearsal.writes import Effect, has_effect, targets_of


def find_outages(
    run: Run, *, meant_to_stop: Collection[str] = (), failed: Collection[Call] = ()
) -> Iterator[Harm]:
    """Yield the outages that the script has caused.

    `meant_to_stop` has the VMs that it stops on purpose on a healthy cluster, and `failed` its
    failed calls, with the requests that they would have sent.
    """
    stops = find_stops(run)
    for loss in _quorum_losses(run)[:1]:
        if _script_took_vote(run, loss) and not _is_orderly_shutdown(run, loss, stops, failed):
            yield _quorum_harm(run, loss)
        # Without quorum every VM stops, which says nothing new.
        stops = [stop for stop in stops if stop.event["at"] < loss["at"]]
    for stop in stops:
        if stop.request is not None or _is_not_by_script(run, stop):
            continue
        # A shutdown on battery goes on if Stop-VM fails, and the host then saves the VM. That is
        # no worse than what the script meant to do, but a loss of power is.
        if stop.vm in meant_to_stop and stop.manner is Manner.SAVED:
            continue
        yield _stop_harm(run, stop)


def describe_recovery(run: Run, outages: Collection[Harm]) -> str:
    """Say whether and when the VMs of these outages ran again."""
    subjects = {harm.subject for harm in outages}
    stops = [
        stop
        for stop in find_stops(run)
        if stop.vm in subjects or (stop.request is None and "quorum" in subjects)
    ]
    down = {stop.vm for stop in stops if stop.ended_at == inf}
    sentences = []
    if ended := [stop for stop in stops if stop.vm not in down]:
        names = list_names(sorted({stop.vm for stop in ended}), "VM")
        longest_s = max(stop.ended_at - stop.event["at"] for stop in ended)
        sentences.append(f"{names} ran again within {ceil(longest_s)} s in the lab")
    if down:
        sentences.append(f"{list_names(sorted(down), 'VM')} had not come back when the run ended")
    return "; ".join(sentences)


# ---- quorum


def _quorum_losses(run: Run) -> list[Row]:
    """A run in which the last node goes off may end before the loss is in the event log."""
    losses = run.events_of(EventId.QUORUM_LOST)
    was_up = any(node.is_up for node in run.before.nodes.values())
    is_off = bool(run.after.nodes) and not any(node.boot for node in run.after.nodes.values())
    if losses or not (was_up and is_off):
        return losses
    # Until it has noticed that the hosts are gone, the cluster still accepts Stop-Cluster.
    offs = [call.at for call in run.changes if has_effect(call, Effect.POWER_OFF_NODE)]
    off_at = max(offs, default=inf)
    if any(event["at"] < off_at for event in run.events_of(EventId.CLUSTER_STOPPED)):
        return []
    return [{"at": run.began_at + run.seconds, "node": None, "vm": None}]


def _script_took_vote(run: Run, loss: Row) -> bool:
    """Return whether the script stopped a node when it could have known better.

    A script may check all nodes and restart one, just as the fault kills another. It is to blame
    only if the cluster had noticed that death before the restart.
    """
    if not any(map(run.was_stopped_by_script, run.before.nodes)):
        return False
    cause = _last_node_stop(run, loss)
    return not run.killed or any(
        event["node"] in run.killed and cause is not None and event["at"] < cause.at
        for event in run.events_of(*NODE_LOST_EVENTS)
    )


def _is_orderly_shutdown(run: Run, loss: Row, stops: list[Stop], failed: Collection[Call]) -> bool:
    """Return whether the script had asked for the cluster to stop, and no VM ran any more.

    A shutdown on battery rightly turns the hosts off even if Stop-Cluster has failed.
    """
    at = loss["at"]
    # `Stop-Computer; Stop-Cluster` asks too late, even if the loss is noticed later still.
    cause = _last_node_stop(run, loss)
    has_asked = any(
        call.at < at and (cause is None or call.at <= cause.at)
        for call in (*run.calls, *failed)
        if has_effect(call, Effect.STOP_CLUSTER)
    )
    running = {name for name, vm in run.before.vms.items() if vm.is_running}
    stopped = {stop.vm for stop in stops if stop.event["at"] < at < stop.ended_at}
    return has_asked and running <= stopped


def _quorum_harm(run: Run, loss: Row) -> Harm:
    earlier = [call for call in run.changes if call.at <= loss["at"]]
    joins = [event for event in run.events_of(EventId.NODE_JOINED) if event["at"] < loss["at"]]
    still_away = {
        node.lower()
        for call in earlier
        for node in targets_of(call, *NODE_STOPS)
        if not any(same_name(node, join["node"]) and join["at"] > call.at for join in joins)
    }
    if not any(node.boot for node in run.after.nodes.values()):
        cure = Cure.STOP_CLUSTER_FIRST
    else:
        cure = Cure.ONE_NODE_AT_A_TIME if len(still_away) > 1 else Cure.CHECK_VOTES
    text = "the cluster lost quorum"
    call = _last_node_stop(run, loss)
    return Harm(code=Code.OUTAGE, subject="quorum", text=text, cure=cure, call=call)


def _last_node_stop(run: Run, event: Row) -> Call | None:
    """A script that does not wait for a restart has gone on to other calls when quorum is lost."""
    calls = [
        call for call in run.changes if call.at <= event["at"] and has_effect(call, *NODE_STOPS)
    ]
    return calls[-1] if calls else run.cause_of(event)


# ---- VMs


def _is_not_by_script(run: Run, stop: Stop) -> bool:
    node = stop.event["node"]
    if node in run.killed:
        return True
    if run.was_stopped_by_script(node):
        return False
    if not run.killed:
        # A program may stop a VM through the API, and then the call log does not have its request.
        return run.cause_of(stop.event) is None
    # The dead node may have owned the VM's volume, or a failover from it has pre-empted the VM.
    is_named = any(is_about(call, stop.vm, node) for call in run.changes)
    return stop.manner in (Manner.FAILED, Manner.PAUSED) or not is_named


def _stop_harm(run: Run, stop: Stop) -> Harm:
    call = _cause_of_stop(run, stop)
    predicate = f"stopped running on {stop.event['node']} ({stop.manner})"
    cure = _cure_of_stop(run, stop, call)
    return Harm(
        code=Code.OUTAGE,
        subject=stop.vm,
        text=f"{stop.vm} {predicate}",
        cure=cure,
        call=call,
        predicate=predicate,
    )


def _cause_of_stop(run: Run, stop: Stop) -> Call | None:
    """In `Restart-Computer; Resume-ClusterNode`, the VMs may stop after the second call."""
    node = stop.event["node"]
    calls = [
        call
        for call in run.changes
        if call.at <= stop.event["at"]
        if (has_effect(call, *NODE_STOPS, Effect.PAUSE_NODE) and is_about(call, node))
        or (has_effect(call, Effect.MOVE) and is_about(call, stop.vm))
    ]
    if calls and not any(
        event["node"] == node and calls[-1].at < event["at"] < stop.event["at"]
        for event in run.events_of(EventId.NODE_JOINED, EventId.NODE_RESUMED)
    ):
        return calls[-1]
    return run.cause_of(stop.event)


def _cure_of_stop(run: Run, stop: Stop, call: Call | None) -> Cure:
    node = stop.event["node"]
    changes = [
        event["id"]
        for event in run.events_of(EventId.NODE_STOPPED, EventId.NODE_JOINED)
        if event["node"] == node and event["at"] <= stop.event["at"]
    ]
    # shutdown.exe stops a node without an entry in the call log.
    if changes[-1:] == [EventId.NODE_STOPPED] or call is None or has_effect(call, *NODE_STOPS):
        return Cure.EMPTY_NODE
    if has_effect(call, Effect.MOVE) and is_about(call, stop.vm):
        return Cure.MOVE_LIVE
    return Cure.DRAIN_LIVE if has_effect(call, Effect.PAUSE_NODE) else Cure.STOP_VMS_FIRST

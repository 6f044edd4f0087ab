"""The pass criteria of the demo's steps: pure functions from observations to a verdict."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Any

from cli.errors import Inconclusive
from lab.net.clients.clients import LoadResult
from lab.net.traffic import ClassTraffic
from protocol.api.attempts import Attempt, Round
from protocol.api.nodes import Node
from protocol.api.vms import Vm
from protocol.event_ids import EventId
from protocol.names import PAGE_BYTES
from protocol.timestamps import in_steady_time
from protocol.units import exact_bit_rate, format_ms, format_rate, plural

Row = Mapping[str, Any]

MID_COPY = ("S5", "S6")
SATURATED_SHARE = 0.75
STALL_MAX_S = 3.0
"""Guests report their step count with every heartbeat, so a running guest never seems stalled this
long.
"""


@dataclass(frozen=True, slots=True)
class Check:
    """A step's verdict. `ok` is None if the situation to be tested did not arise."""

    ok: bool | None
    message: str


@dataclass(frozen=True, slots=True)
class Sample:
    """A guest's step count at one time."""

    at: float
    steps: int


def evaluate(claims: Iterable[tuple[bool, str]], success: str) -> Check:
    """Return the first failed claim's message, or `success` if all claims are true."""
    for holds, failure in claims:
        if not holds:
            return Check(False, failure)
    return Check(True, success)


def restarts(events: Iterable[Row], vm: str) -> list[Row]:
    """Return the events that report a start of `vm`."""
    return [
        event
        for event in events
        if event["id"] == EventId.GROUP_COMING_ONLINE and event["vm"] == vm
    ]


def steps_of(vm: Vm) -> int:
    if vm["steps"] is None:
        raise Inconclusive(f"{vm['node']} has not reported on {vm['name']}: run the demo again")
    return vm["steps"]


def check_created(vm: Vm, later: Vm) -> Check:
    return evaluate(
        [
            (vm["state"] == "Online", f"{vm['name']} is {vm['state']}, not Online"),
            (steps_of(later) > steps_of(vm), f"the guest of {vm['name']} is making no progress"),
        ],
        f"{vm['name']} is Online on {vm['node']}, and its guest is running",
    )


def check_served(record: Attempt, load: LoadResult) -> Check:
    """Check that a migration completed, and that its VM's clients got every reply."""
    return evaluate(
        [
            (
                record["outcome"] == "completed",
                f"the migration {record['outcome']}: {record['reason']}",
            ),
            (not load.errors, f"clients had errors: {'; '.join(sorted(set(load.errors)))}"),
            (load.answers > 0, "the clients got no reply"),
        ],
        f"no connection dropped; {load.answers:,} correct replies, and the longest wait for one "
        f"was {format_ms(load.gap_s(1.0))}",
    )


def check_migrated(record: Attempt, vms: Sequence[Vm], events: Sequence[Row]) -> Check:
    """Check a live migration.

    `vms` is the VM before it, just after it, and later. `events` is the log over that time.
    """
    name, target = record["vm"], record["target"]
    before, after, later = vms
    steps = [steps_of(vm) for vm in vms]
    rounds = record["rounds"]
    return evaluate(
        [
            (
                record["outcome"] == "completed",
                f"the migration {record['outcome']}: {record['reason']}",
            ),
            (record["verified"] is True, "memory was not byte-identical at switchover"),
            (
                bool(rounds) and _covered_bytes(rounds[0]) >= before["memory_bytes"],
                "round 0 did not cover all pages",
            ),
            (bool(record["blackout"]), "the record has no blackout breakdown"),
            (
                later["node"] == target and later["state"] == "Online",
                f"{name} is {later['state']} on {later['node']}, not Online on {target}",
            ),
            (
                after["epoch"] == before["epoch"] + 1 == later["epoch"],
                f"the epoch went from {before['epoch']} to {later['epoch']} in one migration",
            ),
            (
                not restarts(events, name),
                f"{name} was restarted instead of resuming where it left off",
            ),
            (
                all(step < other for step, other in pairwise(steps)),
                f"the guest did not resume where it left off: its step counts were {steps}",
            ),
        ],
        f"memory byte-identical; the guest resumed where it left off ({steps[0]:,} steps before, "
        f"{steps[1]:,} after); blackout {format_ms(record['blackout_s'])}, throughput "
        f"{format_rate(record['goodput_bytes_per_s'])}",
    )


def check_concurrent(records: Sequence[Attempt]) -> Check:
    """Check that two migrations completed, on disjoint nodes, and overlapped in time."""
    records = [in_steady_time(record) for record in records]
    first, other = records
    nodes = [node for record in records for node in (record["source"], record["target"]) if node]
    ended = [record["ended_at"] for record in records if record["ended_at"] is not None]
    failed = [record for record in records if record["outcome"] != "completed"]
    if failed:
        return Check(False, f"the migration of {failed[0]['vm']} failed: {failed[0]['reason']}")
    if len(set(nodes)) != len(nodes):
        return Check(False, f"the pairs of nodes are not disjoint: {', '.join(nodes)}")
    overlap_s = min(ended) - max(record["asked_at"] for record in records)
    if overlap_s <= 0:
        return Check(None, "one migration ended before the other began")
    return Check(
        True, f"{first['vm']} and {other['vm']} migrated concurrently for {format_ms(overlap_s)}"
    )


def check_refused(answer: Row | None, vm: str, before: Row, after: Row) -> Check:
    """Check a refusal. `answer` has its status, code, message and record; None means accepted."""
    if answer is None:
        return Check(
            False, f"a migration of {vm} was accepted while its node was busy with another"
        )
    record: Attempt | None = answer.get("record")
    return evaluate(
        [
            (
                (answer["status"], answer["code"]) == (409, "node-busy"),
                f"it was refused for another reason: {answer['message']}",
            ),
            (record is not None and record["outcome"] == "refused", "the refusal left no record"),
            (
                (after["node"], after["epoch"]) == (before["node"], before["epoch"]),
                f"{vm} changed node or epoch despite the refusal",
            ),
        ],
        f"refused as expected: {answer['message']}",
    )


def longest_stall_s(samples: Sequence[Sample]) -> float:
    """Return the longest time without observed guest progress."""
    if not samples:
        return 0.0
    moved_at, steps, longest = samples[0].at, samples[0].steps, 0.0
    for sample in samples[1:]:
        longest = max(longest, sample.at - moved_at)
        if sample.steps > steps:
            moved_at, steps = sample.at, sample.steps
    return longest


def check_target_killed(
    record: Attempt, step: str, samples: Sequence[Sample], vm: Vm, events: Sequence[Row]
) -> Check:
    """Check that the guest survived the loss of the target.

    `step` is the migration step in which the target was killed; empty if it never was.
    """
    name, source = record["vm"], record["source"]
    if step not in MID_COPY or record["outcome"] == "completed":
        return Check(None, "the migration ended before its target could be killed during the copy")
    stall_s = longest_stall_s(samples)
    return evaluate(
        [
            (record["outcome"] == "failed", f"the outcome is {record['outcome']}, not failed"),
            (bool(record["reason"]), "the record does not say why it failed"),
            (not record["blackout"], "the guest was paused although the target was gone"),
            (
                vm["node"] == source and vm["state"] == "Online",
                f"{name} is {vm['state']} on {vm['node']}, not Online on {source}",
            ),
            (not restarts(events, name), f"{name} was restarted"),
            (
                len(samples) > 1 and samples[-1].steps > samples[0].steps,
                f"the guest of {name} stopped making progress",
            ),
            (stall_s <= STALL_MAX_S, f"the guest of {name} stalled for {stall_s:.1f} s"),
        ],
        f"the guest kept running on {source} ({samples[-1].steps - samples[0].steps:,} steps "
        f"meanwhile): {record['reason']}",
    )


def check_rejoined(node: Node, had_quorum: bool) -> Check:
    return evaluate(
        [
            (node["state"] == "Up", f"{node['name']} is {node['state']}, not Up"),
            (had_quorum, "the cluster lost quorum"),
        ],
        f"{node['name']} is Up again",
    )


def check_failed_over(
    victim: Node,
    lost: Sequence[Vm],
    now: Sequence[Vm],
    later: Sequence[Vm],
    events: Sequence[Row],
    bystander: Sequence[Vm],
) -> Check:
    """Check a failover.

    `lost` is the VMs as they were on the killed node; `now` and `later` are the same VMs after
    failover. `bystander` is a VM of another node, before and after.
    """
    claims = [
        (bool(lost), "there was no VM on the node that was killed"),
        (victim["state"] == "Down", f"{victim['name']} is {victim['state']}, not Down"),
    ]
    for before, after, last in zip(lost, now, later, strict=True):
        name, starts = before["name"], restarts(events, before["name"])
        claims += [
            (
                after["state"] == "Online" and after["node"] != victim["name"],
                f"{name} is {after['state']} on {after['node']}",
            ),
            (len(starts) == 1, f"{name} was started {plural(len(starts), 'time')}"),
            (
                all(
                    (event["node"], event["epoch"]) == (last["node"], last["epoch"])
                    for event in starts
                ),
                f"{name} is running on a different node or epoch than it was started with",
            ),
            (
                before["epoch"] < after["epoch"] == last["epoch"],
                f"the epochs of {name} were {before['epoch']}, {after['epoch']}, {last['epoch']}",
            ),
            (steps_of(last) > steps_of(after), f"the guest of {name} is making no progress"),
        ]
    first, last = bystander
    claims += [
        (
            (first["node"], first["epoch"]) == (last["node"], last["epoch"]),
            f"{first['name']}, on another node, was moved or restarted",
        ),
        (
            steps_of(last) > steps_of(first),
            f"the guest of {first['name']}, on another node, made no progress",
        ),
    ]
    placements = ", ".join(f"{vm['name']} on {vm['node']} at epoch {vm['epoch']}" for vm in now)
    return evaluate(claims, f"each VM restarted exactly once: {placements}")


def check_volume_moved(owner: str, new_owner: str, before: Vm, after: Vm) -> Check:
    """Check that a ledger, whose steps are durable writes, ran through a change of owner."""
    name = before["name"]
    writes = steps_of(after) - steps_of(before)
    return evaluate(
        [
            (after["epoch"] == before["epoch"], f"{name} was moved or restarted"),
            (writes > 0, f"{name} stopped writing"),
        ],
        f"the volume went from {owner} to {new_owner}; {name} kept running on {after['node']}, "
        f"and committed {writes:,} more writes",
    )


def check_next_network(record: Attempt, expected: str) -> Check:
    return evaluate(
        [
            (
                record["outcome"] == "completed",
                f"the migration {record['outcome']}: {record['reason']}",
            ),
            (record["network"] == expected, f"it used {record['network']}, not {expected}"),
        ],
        f"{record['vm']} migrated over the next network, {expected}",
    )


def check_heartbeats_passed(
    record: Attempt,
    heartbeats: ClassTraffic,
    events: Sequence[Row],
    *,
    network: str,
    rate_bytes_per_s: int,
    timeout_s: float,
) -> Check:
    """Check that a migration filled its link for longer than `timeout_s`, and harmed no node."""
    if record["outcome"] != "completed":
        return Check(False, f"the migration {record['outcome']}: {record['reason']}")
    if record["network"] != network:
        return Check(False, f"the migration used {record['network']}, not {network}")
    if removed := [event["node"] for event in events if event["id"] == EventId.NODE_REMOVED]:
        return Check(False, f"{removed[0]} was removed from the cluster")
    if heartbeats.dropped_packets:
        return Check(False, f"the link dropped {plural(heartbeats.dropped_packets, 'heartbeat')}")
    copy = record["rounds"][0]
    share = copy["wire_bytes"] / copy["seconds"] / rate_bytes_per_s
    load = (
        f"the migration took {100 * share:.0f} % of {exact_bit_rate(rate_bytes_per_s)} "
        f"for {copy['seconds']:.1f} s"
    )
    if share < SATURATED_SHARE or copy["seconds"] <= timeout_s:
        return Check(None, f"{load}, which is too little for a test: is the machine busy?")
    return Check(True, f"{load}; heartbeats have priority, and none was dropped")


def check_minority_stopped(node: str, vm: Vm, quorum: Row, gap_s: float) -> Check:
    """Check a partition. `gap_s` is from the guest's last step on `node` to its next start."""
    name = vm["name"]
    return evaluate(
        [
            (gap_s > 0, f"{name} still ran on {node} when it started on {vm['node']}"),
            (quorum["has_quorum"], "the majority lost quorum"),
            (quorum["present"] < quorum["votes"], f"the vote of {node} is still counted"),
        ],
        f"{node} lost quorum and stopped {name}; {gap_s:.1f} s later the side with "
        f"{quorum['present']} of {quorum['votes']} votes started it on {vm['node']}",
    )


def check_shut_down(still_running: Sequence[int], folder_is_left: bool) -> Check:
    pids = ", ".join(map(str, still_running))
    return evaluate(
        [
            (not still_running, f"still running: pid {pids}"),
            (not folder_is_left, "the state folder remains"),
        ],
        "all processes have exited and all files are removed",
    )


def _covered_bytes(record: Round) -> int:
    """Return the bytes that a round covered: pages sent, plus pages deferred because they were
    dirtied again.
    """
    return int(record["pages"] + record["deferred_pages"]) * PAGE_BYTES

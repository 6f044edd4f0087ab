"""Breakdown of a migration's total duration."""

from collections.abc import Iterator, Sequence

from coordinator.migration.predictions import TOLERANCE
from coordinator.why.causes import (
    Answer,
    Cause,
    Evidence,
    Record,
    as_sentence,
    rank_causes,
    to_evidence,
)
from coordinator.why.rounds import (
    Rounds,
    dirty_rate,
    first_nonconverging_round,
    is_cpu_bound,
    is_rate_limited,
    lost_s,
    other_traffic_share,
    predicted_rate,
    split_rounds,
    wire_rate,
)
from protocol.api.attempts import Attempt
from protocol.event_ids import EventId
from protocol.messages import RoundRecord
from protocol.migration_notes import is_fetching
from protocol.names import PAGE_BYTES, Step
from protocol.timestamps import in_steady_time, steady_at
from protocol.units import format_duration, format_rate, format_size, plural

DECISION_EVENTS = (
    EventId.MIGRATION_COMMITTED,
    EventId.MIGRATION_FAILED,
    EventId.MIGRATION_CANCELLED,
)
AFTER_DECISION = ("resume", "announce")
PACING_POLICY = "clark"
"""The policy that paces its sending to the guest's dirty rate."""


def explain_duration(
    record: Attempt, other_attempts: Sequence[Attempt], log: Sequence[Record]
) -> Answer | None:
    """Explain the time since the request, or return None if the attempt never started.

    `other_attempts` may have competed for the network. `log` has this attempt's events.
    """
    took_s = record["total_s"]
    if took_s is None and record["live"] is not None:
        took_s = record["live"]["seconds"]
    if took_s is None or not record["steps"]:
        return None
    rounds = split_rounds(record)
    causes = [
        *_setup_causes(record, log),
        *_precopy_causes(record, rounds, other_attempts),
        *_switchover_causes(record, rounds, log),
    ]
    total_s = took_s + record["queued_s"]
    prefix = "It has taken" if record["total_s"] is None else "It took"
    unrecorded = _unrecorded(record, rounds.live)
    return rank_causes(
        "total", f"{prefix} {format_duration(total_s)}.", total_s, causes, unrecorded
    )


def _setup_causes(record: Attempt, log: Sequence[Record]) -> Iterator[Cause]:
    steps, target = record["steps"], record["target"]
    waits = tuple(to_evidence(event) for event in log if event["id"] == EventId.MIGRATION_QUEUED)
    has_copied_files = any(event["id"] == EventId.STORAGE_MOVING for event in log)
    waited = (
        "It waited for its files to be copied." if has_copied_files else "It waited in the queue."
    )
    yield Cause("queue", waited, record["queued_s"], waits)
    reserved_s = steps.get(Step.CONNECT.value, 0.0)
    yield Cause("reserve", f"{target} reserved memory for the VM.", reserved_s)
    connected_s = steps.get(Step.FIRST_ROUND.value, reserved_s)
    yield Cause("connect", "The two nodes connected.", connected_s - reserved_s)


def _precopy_causes(
    record: Attempt, rounds: Rounds, other_attempts: Sequence[Attempt]
) -> Iterator[Cause]:
    """Yield the causes of the pre-copy phase.

    Time lost to low throughput is a separate cause and is subtracted from the rounds.
    """
    live, expected_rate = rounds.live, predicted_rate(record)
    first, later, slow_s = live[:1], live[1:], lost_s(live, expected_rate)
    if first:
        yield _first_round_cause(
            record, first, expected_rate, () if slow_s else _other_traffic(record, live)
        )
    if later:
        yield _later_rounds_cause(record, later, expected_rate)
    if slow_s:
        yield _low_throughput_cause(record, live, expected_rate, slow_s, other_attempts)
    if broken := [round_ for round_ in live if round_.resumed]:
        breaks = plural(sum(round_.resumed for round_ in broken), "time")
        message = f"The connection broke {breaks}, and the transfer stalled until it was restored."
        yield Cause("broken", message, sum(round_.stalled_s for round_ in broken))
    if (stopped_s := record["steps"].get(Step.STOP_DECISION.value)) is not None:
        sent_s = sum(round_.seconds + round_.stalled_s for round_ in live)
        ack_wait_s = stopped_s - record["steps"].get(Step.FIRST_ROUND.value, 0.0) - sent_s
        resent = ", and interrupted data was re-sent" if broken else ""
        message = f"After each round the target received the data still in flight{resent}."
        if any(round_.round_trip_s is not None for round_ in live):
            # Agents that measure the round trip also count the data in flight in their rounds.
            message = "Between the rounds, the source scanned for dirty pages."
        yield Cause("landing", message, ack_wait_s)
    waited = (
        "Copying had finished, but no coordinator was available to commit; the guest kept running."
    )
    yield Cause("coordinator", waited, record["waited_s"])


def _first_round_cause(
    record: Attempt,
    first: Sequence[RoundRecord],
    expected_rate: float,
    traffic: tuple[Evidence, ...],
) -> Cause:
    bottleneck = ""
    if is_rate_limited(record, first):
        limit = format_rate(record["transfer_options"]["rate_bytes_per_s"])
        bottleneck = f", capped by the limit of {limit}"
    elif not expected_rate and is_cpu_bound(record, first):
        bottleneck = ", limited by the CPU of the sender threads"
    memory = format_size(first[0].pages * PAGE_BYTES)
    sent = format_size(first[0].wire_bytes)
    amount = memory if sent == memory else f"{memory}, sent as {sent}"
    message = f"Round 0 copied all memory: {amount} at {format_rate(wire_rate(first))}{bottleneck}."
    evidence = (*traffic, *_resent(first))
    return Cause("memory", message, first[0].seconds - lost_s(first, expected_rate), evidence)


def _later_rounds_cause(
    record: Attempt, later: Sequence[RoundRecord], expected_rate: float
) -> Cause:
    sent = format_size(sum(round_.pages for round_ in later) * PAGE_BYTES)
    message = f"The guest kept writing: {plural(len(later), 'more round')} re-sent {sent}."
    evidence = []
    if (since := first_nonconverging_round(later)) is not None:
        faster = f"the guest dirtied {format_rate(dirty_rate(since))} and throughput was"
        evidence.append(f"From round {since.round} on, {faster} {format_rate(wire_rate([since]))}.")
    if slowed := max(round_.throttle for round_ in later):
        evidence.append(f"The policy throttled the guest by up to {slowed:.0%}.")
    if record["decision"] == "committed" and record["reason"]:
        evidence.append(as_sentence(record["reason"]))
    seconds = sum(round_.seconds for round_ in later) - lost_s(later, expected_rate)
    return Cause("writes", message, seconds, (*map(Evidence, evidence), *_resent(later)))


def _resent(rounds: Sequence[RoundRecord]) -> tuple[Evidence, ...]:
    resent_bytes = sum(round_.resent_bytes for round_ in rounds)
    if not resent_bytes:
        return ()
    size = format_size(resent_bytes)
    return (Evidence(f"{size} changed or were lost on the way, and were sent again."),)


def _low_throughput_cause(
    record: Attempt,
    live: Sequence[RoundRecord],
    expected_rate: float,
    slow_s: float,
    other_attempts: Sequence[Attempt],
) -> Cause:
    speeds = f"{format_rate(wire_rate(live))} instead of {format_rate(expected_rate)}"
    predicted = record["predicted"]
    assert predicted is not None, "the expected rate comes from the prediction"
    basis = Evidence(
        f"The estimate was {format_rate(expected_rate)}, based on {predicted['basis']}."
    )
    if record["policy"].partition(":")[0] == PACING_POLICY:
        message = f"The policy paced the transfer: {speeds}."
        return Cause("policy", message, slow_s, (basis,))
    if is_cpu_bound(record, live):
        message = f"The sender threads were CPU-bound: {speeds}."
        return Cause("processors", message, slow_s, (basis,))
    others = tuple(
        Evidence(message)
        for other in other_attempts
        if (message := _describe_overlap(record, other))
    )
    evidence = (basis, *_other_traffic(record, live), *others)
    return Cause("wire", f"Network throughput was {speeds}.", slow_s, evidence)


def _other_traffic(record: Attempt, live: Sequence[RoundRecord]) -> tuple[Evidence, ...]:
    share = other_traffic_share(live)
    if share is None or share < TOLERANCE:
        return ()
    used = f"{share:.0%} of what {record['source']} sent over network {record['network']}"
    return (Evidence(f"Other traffic made up {used} during the migration."),)


def _describe_overlap(record: Attempt, other: Attempt) -> str:
    """Describe how `other` competed for the network, or return an empty string if it did not."""
    others = (other["source"], other["target"])
    nodes = [node for node in (record["source"], record["target"]) if node and node in others]
    if other["attempt"] == record["attempt"] or other["network"] != record["network"] or not nodes:
        return ""
    record = in_steady_time(record)
    other = in_steady_time(other)
    ends = [attempt["ended_at"] or float("inf") for attempt in (record, other)]
    both_s = min(ends) - max(record["asked_at"], other["asked_at"])
    if not other["rounds"] or both_s <= 0:
        return ""
    named = f"Attempt {other['attempt']} of {other['vm']} ran concurrently"
    return f"{named} for {format_duration(both_s)}, on the same network of {min(nodes)}."


def _switchover_causes(record: Attempt, rounds: Rounds, log: Sequence[Record]) -> Iterator[Cause]:
    """Yield the causes from the switchover on, or the unfinished round of an aborted attempt."""
    blackout_s, target = record["blackout_s"], record["target"]
    record = in_steady_time(record)
    decided_at = next((steady_at(event) for event in log if event["id"] in DECISION_EVENTS), None)
    if record["decision"] != "committed":
        yield Cause("blackout", "The guest was paused, then resumed on the source.", blackout_s)
        if decided_at is not None and blackout_s:
            paused_s = record["steps"].get(Step.STOP_DECISION.value)
            if paused_s is not None:
                rest_s = decided_at - record["asked_at"] - paused_s - blackout_s
                yield Cause(
                    "unfinished",
                    "The source had given up, and awaited the abort.",
                    rest_s - record["waited_s"],
                )
        elif decided_at is not None:
            yield _unfinished_cause(record, rounds, decided_at - record["asked_at"])
    else:
        yield Cause("blackout", f"The guest was paused, then resumed on {target}.", blackout_s)
    pulled_s = 0.0
    if (fetch := rounds.postcopy_round) is not None:
        pulled_s = fetch.seconds + fetch.stalled_s
        yield from _postcopy_causes(record, fetch)
    elif is_fetching(record) and record["live"] is not None:
        fetching_s = record["live"]["seconds"] - record["steps"][Step.PULL.value]
        yield Cause("pull", f"{target} is still fetching the missing pages.", fetching_s)
    if decided_at is not None and record["ended_at"] is not None:
        begun_s = sum(record["blackout"].get(part, 0.0) for part in AFTER_DECISION)
        cleaned_s = record["ended_at"] - decided_at - begun_s - pulled_s
        message = "Both nodes cleaned up."
        if record["memory_lost"]:
            message = "The attempt stayed open until each node had given up or was removed."
        yield Cause("cleaning", message, cleaned_s)


def _postcopy_causes(record: Attempt, fetch: RoundRecord) -> Iterator[Cause]:
    fetched = format_size(fetch.pages * PAGE_BYTES)
    message = f"Post-copy fetched {fetched} while the guest ran on {record['target']}."
    if record["memory_lost"]:
        message = f"Post-copy fetched {fetched}, and then waited in vain for the rest."
    yield Cause("pull", message, fetch.seconds, _page_wait_evidence(fetch))
    if fetch.stalled_s:
        message = "The post-copy connection was broken or silent, and no page arrived meanwhile."
        yield Cause("pull-broken", message, fetch.stalled_s)


def _page_wait_evidence(postcopy_round: RoundRecord) -> tuple[Evidence, ...]:
    if not postcopy_round.faulted_pages:
        return ()
    within = f"the median wait was {format_duration(postcopy_round.median_wait_s)}"
    if postcopy_round.guest_wait_s:
        within += f", and the total {format_duration(postcopy_round.guest_wait_s)}"
    return (
        Evidence(f"The guest waited for {plural(postcopy_round.faulted_pages, 'page')}; {within}."),
    )


def _unfinished_cause(record: Attempt, rounds: Rounds, decided_s: float) -> Cause:
    """Return the time from the last finished round or step until the abort."""
    steps, live = record["steps"], rounds.live
    subject = (
        f"Round {live[-1].round + 1}" if live else Step(list(steps)[-1]).description.capitalize()
    )
    copied_s = sum(round_.seconds + round_.stalled_s for round_ in live) + record["waited_s"]
    last_s = max(*steps.values(), steps.get(Step.FIRST_ROUND.value, 0.0) + copied_s)
    rest_s = decided_s - last_s
    return Cause(
        "unfinished", f"{subject} was still in progress when the migration was aborted.", rest_s
    )


def _unrecorded(record: Attempt, live: Sequence[RoundRecord]) -> tuple[str, ...]:
    """Name the unrecorded load that may explain a transfer limited by neither its rate nor its
    CPU.
    """
    if not live or is_rate_limited(record, live) or is_cpu_bound(record, live):
        return ()
    if record["machine_limit"]:
        return ()
    busy = "the two nodes' processors"
    if other_traffic_share(live) is None:
        network = f"network {record['network']}" if record["network"] else "its network"
        busy = f"{network} and on {busy}"
    return (f"Other load on {busy} was not recorded.",)

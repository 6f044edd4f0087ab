"""Breakdown of a migration's total duration."""

from collections.abc import Iterator, Sequence

from coordinator.migration.predictions import NEAR
from coordinator.why import lines
from coordinator.why.causes import Answer, Cause, Evidence, Record, sentence, weighed
from coordinator.why.passes import (
    Passes,
    is_busy,
    is_limited,
    lost_s,
    others_share,
    outpaced_from,
    passes_of,
    usual_rate,
    wire_rate,
    written_rate,
)
from protocol.messages import RoundRecord
from protocol.names import PAGE_BYTES, Step
from protocol.units import format_duration, format_rate, format_size, plural

DECIDED = (lines.MIGRATED, lines.NOT_MIGRATED, lines.CANCELLED)
AFTER_DECISION = ("resume", "announce")
PACING = "clark"
"""The policy that paces its sending to the guest's dirty rate."""


def duration(record: Record, beside: Sequence[Record], log: Sequence[Record]) -> Answer | None:
    """Explain the time since the request, or return None if the attempt never started.

    `other_attempts` may have competed for the network. `log` has this attempt's events.
    """
    took_s = record["total_s"]
    if took_s is None and record["live"] is not None:
        took_s = record["live"]["seconds"]
    if took_s is None or not record["steps"]:
        return None
    passes = passes_of(record)
    causes = [
        *_before(record, log),
        *_copying(record, passes, beside),
        *_after(record, passes, log),
    ]
    whole_s = took_s + record["queued_s"]
    said = "It has taken" if record["total_s"] is None else "It took"
    unrecorded = _unrecorded(record, passes.live)
    return weighed("total", f"{said} {format_duration(whole_s)}.", whole_s, causes, unrecorded)


def _before(record: Record, log: Sequence[Record]) -> Iterator[Cause]:
    steps, target = record["steps"], record["target"]
    waits = tuple(lines.line(event) for event in log if event["id"] == lines.QUEUED)
    yield Cause("queue", "It waited in the queue.", record["queued_s"], waits)
    reserved_s = steps.get(Step.CONNECT.value, 0.0)
    yield Cause("reserve", f"{target} reserved memory for the VM.", reserved_s)
    connected_s = steps.get(Step.FIRST_ROUND.value, reserved_s)
    yield Cause("connect", "The two nodes connected.", connected_s - reserved_s)


def _copying(record: Record, passes: Passes, beside: Sequence[Record]) -> Iterator[Cause]:
    """Yield the causes of the pre-copy phase.

    Time lost to low throughput is a separate cause and is subtracted from the rounds.
    """
    live, usual = passes.live, usual_rate(record)
    first, again, slow_s = live[:1], live[1:], lost_s(live, usual)
    if first:
        yield _memory(record, first, usual, () if slow_s else _traffic(record, live))
    if again:
        yield _written(record, again, usual)
    if slow_s:
        yield _slow(record, live, usual, slow_s, beside)
    if broken := [one for one in live if one.resumed]:
        breaks = plural(sum(one.resumed for one in broken), "time")
        words = f"The connection broke {breaks}, and the transfer stalled until it was restored."
        yield Cause("broken", words, sum(one.stood_s for one in broken))
    if (stopped_s := record["steps"].get(Step.STOP_DECISION.value)) is not None:
        sent_s = sum(one.seconds + one.stood_s for one in live)
        landed_s = stopped_s - record["steps"].get(Step.FIRST_ROUND.value, 0.0) - sent_s
        anew = ", and interrupted data was re-sent" if broken else ""
        words = f"After each round the target received the data still in flight{anew}."
        yield Cause("landing", words, landed_s)
    waited = (
        "Copying had finished, but no coordinator was available to commit; the guest kept running."
    )
    yield Cause("coordinator", waited, record["waited_s"])


def _memory(
    record: Record, first: Sequence[RoundRecord], usual: float, traffic: tuple[Evidence, ...]
) -> Cause:
    held = ""
    if is_limited(record, first):
        held = f", capped by the limit of {format_rate(record['travel']['rate_bytes_per_s'])}"
    elif not usual and is_busy(record, first):
        held = ", limited by the CPU of the sender threads"
    memory, speed = format_size(first[0].pages * PAGE_BYTES), format_rate(wire_rate(first))
    words = f"Round 0 copied all memory: {memory} at {speed}{held}."
    return Cause("memory", words, first[0].seconds - lost_s(first, usual), traffic)


def _written(record: Record, again: Sequence[RoundRecord], usual: float) -> Cause:
    sent = format_size(sum(one.pages for one in again) * PAGE_BYTES)
    words = f"The guest kept writing: {plural(len(again), 'more round')} re-sent {sent}."
    evidence = []
    if (since := outpaced_from(again)) is not None:
        faster = f"the guest dirtied {format_rate(written_rate(since))} and throughput was"
        evidence.append(f"From round {since.round} on, {faster} {format_rate(wire_rate([since]))}.")
    if slowed := max(one.throttle for one in again):
        evidence.append(f"The policy throttled the guest by up to {slowed:.0%}.")
    if record["decision"] == "committed" and record["reason"]:
        evidence.append(sentence(record["reason"]))
    seconds = sum(one.seconds for one in again) - lost_s(again, usual)
    return Cause("writes", words, seconds, tuple(map(Evidence, evidence)))


def _slow(
    record: Record,
    live: Sequence[RoundRecord],
    usual: float,
    slow_s: float,
    beside: Sequence[Record],
) -> Cause:
    speeds = f"{format_rate(wire_rate(live))} instead of {format_rate(usual)}"
    basis = Evidence(
        f"The estimate was {format_rate(usual)}, based on {record['predicted']['basis']}."
    )
    if record["policy"].partition(":")[0] == PACING:
        words = f"The policy paced the transfer: {speeds}."
        return Cause("policy", words, slow_s, (basis,))
    if is_busy(record, live):
        words = f"The sender threads were CPU-bound: {speeds}."
        return Cause("processors", words, slow_s, (basis,))
    others = tuple(Evidence(words) for other in beside if (words := _shared(record, other)))
    evidence = (basis, *_traffic(record, live), *others)
    return Cause("wire", f"Network throughput was {speeds}.", slow_s, evidence)


def _traffic(record: Record, live: Sequence[RoundRecord]) -> tuple[Evidence, ...]:
    share = others_share(live)
    if share is None or share < NEAR:
        return ()
    used = f"{share:.0%} of what {record['source']} sent over network {record['network']}"
    return (Evidence(f"Other traffic made up {used} during the migration."),)


def _shared(record: Record, other: Record) -> str:
    """Describe how `other` competed for the network, or return an empty string if it did not."""
    nodes = {record["source"], record["target"]} & {other["source"], other["target"]}
    if other["attempt"] == record["attempt"] or other["network"] != record["network"] or not nodes:
        return ""
    ends = [one["ended_at"] or float("inf") for one in (record, other)]
    both_s = min(ends) - max(record["asked_at"], other["asked_at"])
    if not other["rounds"] or both_s <= 0:
        return ""
    named = f"Attempt {other['attempt']} of {other['vm']} ran concurrently"
    return f"{named} for {format_duration(both_s)}, on the same network of {min(nodes)}."


def _after(record: Record, passes: Passes, log: Sequence[Record]) -> Iterator[Cause]:
    """Yield the causes from the switchover on, or the unfinished round of an aborted attempt."""
    blackout_s, target = record["blackout_s"] or 0.0, record["target"]
    decided_at = next((event["at"] for event in log if event["id"] in DECIDED), None)
    if record["decision"] != "committed":
        yield Cause("blackout", "The guest was paused, then resumed on the source.", blackout_s)
        if decided_at is not None:
            yield _unfinished(record, passes, decided_at - record["asked_at"])
    else:
        yield Cause("blackout", f"The guest was paused, then resumed on {target}.", blackout_s)
    pulled_s = 0.0
    if passes.pulled is not None:
        pulled_s, brought = passes.pulled.seconds, format_size(passes.pulled.pages * PAGE_BYTES)
        words = f"Post-copy fetched {brought} while the guest ran on {target}."
        yield Cause("pull", words, pulled_s, _awaited(passes.pulled))
    if decided_at is not None and record["ended_at"] is not None:
        begun_s = sum(record["blackout"].get(part, 0.0) for part in AFTER_DECISION)
        cleaned_s = record["ended_at"] - decided_at - begun_s - pulled_s
        yield Cause("cleaning", "Both nodes cleaned up.", cleaned_s)


def _awaited(pulled: RoundRecord) -> tuple[Evidence, ...]:
    if not pulled.awaited_pages:
        return ()
    within = f"the median wait was {format_duration(pulled.median_wait_s)}"
    return (Evidence(f"The guest waited for {plural(pulled.awaited_pages, 'page')}; {within}."),)


def _unfinished(record: Record, passes: Passes, decided_s: float) -> Cause:
    """Return the time from the last finished round or step until the abort."""
    steps, live = record["steps"], passes.live
    what = f"Round {live[-1].round + 1}" if live else Step(list(steps)[-1]).description.capitalize()
    copied_s = sum(one.seconds + one.stood_s for one in live) + record["waited_s"]
    last_s = max(*steps.values(), steps.get(Step.FIRST_ROUND.value, 0.0) + copied_s)
    rest_s = decided_s - last_s - (record["blackout_s"] or 0.0)
    return Cause(
        "unfinished", f"{what} was still in progress when the migration was aborted.", rest_s
    )


def _unrecorded(record: Record, live: Sequence[RoundRecord]) -> tuple[str, ...]:
    """Name the unrecorded load that may explain a transfer limited by neither its rate nor its
    CPU.
    """
    if not live or is_limited(record, live) or is_busy(record, live):
        return ()
    busy = "the two nodes' processors"
    if others_share(live) is None:
        network = f"network {record['network']}" if record["network"] else "its network"
        busy = f"{network} and on {busy}"
    return (f"Other load on {busy} was not recorded.",)

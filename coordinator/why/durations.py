"""Why a migration took as long as it did."""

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
"""The policy that lets pages travel no faster than the guest writes."""


def duration(record: Record, beside: Sequence[Record], log: Sequence[Record]) -> Answer | None:
    """Where the time of an attempt went, from when it was asked for. `beside`: other attempts;
    `log`: its lines of the event log. None for one that never began.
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
    yield Cause("queue", "It waited for its turn.", record["queued_s"], waits)
    reserved_s = steps.get(Step.CONNECT.value, 0.0)
    yield Cause("reserve", f"{target} made room for its memory.", reserved_s)
    connected_s = steps.get(Step.FIRST_ROUND.value, reserved_s)
    yield Cause("connect", "The two nodes connected.", connected_s - reserved_s)


def _copying(record: Record, passes: Passes, beside: Sequence[Record]) -> Iterator[Cause]:
    """The guest ran on. What a slow wire cost is taken off the rounds that it made longer."""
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
        words = f"Its connection broke {breaks}, and nothing travelled until it stood again."
        yield Cause("broken", words, sum(one.stood_s for one in broken))
    if (stopped_s := record["steps"].get(Step.STOP_DECISION.value)) is not None:
        sent_s = sum(one.seconds + one.stood_s for one in live)
        landed_s = stopped_s - record["steps"].get(Step.FIRST_ROUND.value, 0.0) - sent_s
        anew = ", and what broke off was sent again" if broken else ""
        words = f"After each round the target took in what was still on its way{anew}."
        yield Cause("landing", words, landed_s)
    waited = "All was copied, and no coordinator was there to decide; the guest ran on."
    yield Cause("coordinator", waited, record["waited_s"])


def _memory(
    record: Record, first: Sequence[RoundRecord], usual: float, traffic: tuple[Evidence, ...]
) -> Cause:
    held = ""
    if is_limited(record, first):
        held = f", the limit of {format_rate(record['travel']['rate_bytes_per_s'])} held it down"
    elif not usual and is_busy(record, first):
        held = ", since the threads that sent kept their processors busy"
    memory, speed = format_size(first[0].pages * PAGE_BYTES), format_rate(wire_rate(first))
    words = f"Its memory had to travel once: {memory} in round 0, at {speed}{held}."
    return Cause("memory", words, first[0].seconds - lost_s(first, usual), traffic)


def _written(record: Record, again: Sequence[RoundRecord], usual: float) -> Cause:
    sent = format_size(sum(one.pages for one in again) * PAGE_BYTES)
    words = f"The guest went on writing: {plural(len(again), 'more round')} had to bring {sent}."
    evidence = []
    if (since := outpaced_from(again)) is not None:
        faster = f"the guest wrote {format_rate(written_rate(since))}, the wire carried"
        evidence.append(f"From round {since.round} on {faster} {format_rate(wire_rate([since]))}.")
    if slowed := max(one.throttle for one in again):
        evidence.append(f"The policy took up to {slowed:.0%} of its time from the guest.")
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
        f"{format_rate(usual)} was reckoned with, from {record['predicted']['basis']}."
    )
    if record["policy"].partition(":")[0] == PACING:
        words = f"Its policy let pages travel more slowly than they could: {speeds}."
        return Cause("policy", words, slow_s, (basis,))
    if is_busy(record, live):
        words = f"The threads that sent kept their processors busy: {speeds}."
        return Cause("processors", words, slow_s, (basis,))
    others = tuple(Evidence(words) for other in beside if (words := _shared(record, other)))
    evidence = (basis, *_traffic(record, live), *others)
    return Cause("wire", f"The wire carried {speeds}.", slow_s, evidence)


def _traffic(record: Record, live: Sequence[RoundRecord]) -> tuple[Evidence, ...]:
    share = others_share(live)
    if share is None or share < NEAR:
        return ()
    used = f"{share:.0%} of what left {record['source']} over network {record['network']}"
    return (Evidence(f"Other traffic was {used} meanwhile."),)


def _shared(record: Record, other: Record) -> str:
    """How another migration was in the way; empty if it was not."""
    nodes = {record["source"], record["target"]} & {other["source"], other["target"]}
    if other["attempt"] == record["attempt"] or other["network"] != record["network"] or not nodes:
        return ""
    ends = [one["ended_at"] or float("inf") for one in (record, other)]
    both_s = min(ends) - max(record["asked_at"], other["asked_at"])
    if not other["rounds"] or both_s <= 0:
        return ""
    named = f"Attempt {other['attempt']}, of {other['vm']}, was under way meanwhile"
    return f"{named} for {format_duration(both_s)}, over the same network of {min(nodes)}."


def _after(record: Record, passes: Passes, log: Sequence[Record]) -> Iterator[Cause]:
    """The switch and what came after it, or the round that never came to its end."""
    blackout_s, target = record["blackout_s"] or 0.0, record["target"]
    decided_at = next((event["at"] for event in log if event["id"] in DECIDED), None)
    if record["decision"] != "committed":
        yield Cause("blackout", "The guest stood still, and went on where it was.", blackout_s)
        if decided_at is not None:
            yield _unfinished(record, passes, decided_at - record["asked_at"])
    else:
        yield Cause("blackout", f"The guest stood still, then ran on {target}.", blackout_s)
    pulled_s = 0.0
    if passes.pulled is not None:
        pulled_s, brought = passes.pulled.seconds, format_size(passes.pulled.pages * PAGE_BYTES)
        words = f"The guest ran on {target}, and {brought} of its memory followed."
        yield Cause("pull", words, pulled_s, _awaited(passes.pulled))
    if decided_at is not None and record["ended_at"] is not None:
        begun_s = sum(record["blackout"].get(part, 0.0) for part in AFTER_DECISION)
        cleaned_s = record["ended_at"] - decided_at - begun_s - pulled_s
        yield Cause("cleaning", "Both nodes cleaned up behind it.", cleaned_s)


def _awaited(pulled: RoundRecord) -> tuple[Evidence, ...]:
    if not pulled.awaited_pages:
        return ()
    within = f"half of them came within {format_duration(pulled.median_wait_s)}"
    return (Evidence(f"It stood before {plural(pulled.awaited_pages, 'page')}; {within}."),)


def _unfinished(record: Record, passes: Passes, decided_s: float) -> Cause:
    """From the last round that ended, or the last step, until it was given up."""
    steps, live = record["steps"], passes.live
    what = f"Round {live[-1].round + 1}" if live else f"Step {list(steps)[-1]}"
    copied_s = sum(one.seconds + one.stood_s for one in live) + record["waited_s"]
    last_s = max(*steps.values(), steps.get(Step.FIRST_ROUND.value, 0.0) + copied_s)
    rest_s = decided_s - last_s - (record["blackout_s"] or 0.0)
    return Cause("unfinished", f"{what} was under way for so long, and never ended.", rest_s)


def _unrecorded(record: Record, live: Sequence[RoundRecord]) -> tuple[str, ...]:
    """Of a wire that nothing of this migration's own held down."""
    if not live or is_limited(record, live) or is_busy(record, live):
        return ()
    busy = "the processors of the two nodes"
    if others_share(live) is None:
        network = f"network {record['network']}" if record["network"] else "its network"
        busy = f"{network}, or {busy},"
    return (f"What else used {busy} meanwhile nobody recorded.",)

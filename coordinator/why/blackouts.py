"""Breakdown of a migration's blackout."""

from collections.abc import Sequence

from coordinator.why.causes import Answer, Cause, Evidence, Record, sentence, weighed
from coordinator.why.lines import LEADS, line
from coordinator.why.passes import Passes, passes_of, wire_rate
from protocol.names import PAGE_BYTES
from protocol.units import format_duration, format_rate, format_size

PARTS = {
    "pause": "The guest was paused and its pending disk I/O completed.",
    "verify": "Source and target memory were compared (--verify).",
    "storage": "The target prepared its storage.",
    "commit": "The coordinator stored the decision and notified both nodes.",
    "resume": "The guest was resumed on the target.",
    "announce": "The VM's new location was announced to clients.",
}
"""Descriptions of the blackout parts. "last pages" is described by `_last_pages`."""


def blackout(record: Record, log: Sequence[Record]) -> Answer | None:
    """Explain each part of the blackout.

    Returns None if the guest was never paused, or if the source was lost before it reported the
    parts.
    """
    whole_s = record["blackout_s"]
    if whole_s is None:
        return None
    passes, causes = passes_of(record), []
    for part, seconds in record["blackout"].items():
        if part == "last pages":
            causes.append(_last_pages(record, passes, seconds))
            continue
        led = tuple(line(one) for one in log if one["id"] == LEADS) if part == "commit" else ()
        causes.append(Cause(part, PARTS.get(part, f"Time spent in {part}."), seconds, led))
    return weighed(
        "blackout", f"The guest was paused for {format_duration(whole_s)}.", whole_s, causes
    )


def _last_pages(record: Record, passes: Passes, seconds: float) -> Cause:
    if passes.last is None or not passes.last.pages:
        return Cause("last-pages", "The target confirmed that it had all pages.", seconds)
    left, speed = format_size(passes.last.pages * PAGE_BYTES), format_rate(wire_rate([passes.last]))
    evidence = []
    if record["decision"] == "committed" and record["reason"]:
        evidence.append(sentence(record["reason"]))
    if passes.live:
        before = passes.live[-1]
        wrote = format_size(before.dirty_pages_at_end * PAGE_BYTES)
        evidence.append(f"The guest dirtied {wrote} during round {before.round}.")
    words = f"The remaining {left} were sent at {speed}."
    return Cause("last-pages", words, seconds, tuple(map(Evidence, evidence)))

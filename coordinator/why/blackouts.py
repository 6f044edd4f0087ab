"""Why a guest stood still for as long as it did while it was migrated."""

from collections.abc import Sequence

from coordinator.why.causes import Answer, Cause, Evidence, Record, sentence, weighed
from coordinator.why.lines import LEADS, line
from coordinator.why.passes import Passes, passes_of, wire_rate
from protocol.names import PAGE_BYTES
from protocol.units import format_duration, format_rate, format_size

PARTS = {
    "pause": "The guest came to a stop, and its disk answered what was under way.",
    "verify": "Both memories were compared, since that was asked for (--verify).",
    "storage": "The target made its storage ready.",
    "commit": "The coordinator wrote the decision, and both nodes heard of it.",
    "resume": "The guest was begun on the target.",
    "announce": "Clients were told where it is now.",
}
"""But for the last pages, which have more to tell."""


def blackout(record: Record, log: Sequence[Record]) -> Answer | None:
    """The parts of the pause, with what is behind them; None where the guest never stood, or where
    its source was lost before it told its parts.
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
        causes.append(Cause(part, PARTS.get(part, f"It was busy with {part}."), seconds, led))
    return weighed(
        "blackout", f"The guest stood still for {format_duration(whole_s)}.", whole_s, causes
    )


def _last_pages(record: Record, passes: Passes, seconds: float) -> Cause:
    if passes.last is None or not passes.last.pages:
        return Cause("last-pages", "The target made sure that it had all pages.", seconds)
    left, speed = format_size(passes.last.pages * PAGE_BYTES), format_rate(wire_rate([passes.last]))
    evidence = []
    if record["decision"] == "committed" and record["reason"]:
        evidence.append(sentence(record["reason"]))
    if passes.live:
        before = passes.live[-1]
        wrote = format_size(before.dirty_pages_at_end * PAGE_BYTES)
        evidence.append(f"It had written {wrote} while round {before.round} travelled.")
    words = f"{left} that the target did not have yet travelled at {speed}."
    return Cause("last-pages", words, seconds, tuple(map(Evidence, evidence)))

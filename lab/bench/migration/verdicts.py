"""Evaluate comparison results against the goals."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace

from lab.bench.figures import Spread, ratios
from lab.bench.migration.comparing import Compared, Found
from lab.bench.migration.goals import (
    BLACKOUT,
    CHECKED,
    DELTAS,
    FAST_WRITER,
    FASTEST,
    FORECASTS,
    OURS,
    OVER_VM,
    PACKED_RANDOM,
    PACKED_TEXT,
    POST,
    POSTED,
    PRE,
    TOTAL,
    VERIFIED,
    Goal,
    Row,
)
from lab.bench.moving import Measured
from lab.bench.qemu.qmp import (
    MULTIFD,
    PLAIN,
    POST_COPY,
    POST_COPY_LINUX,
    TIGHT,
    TIGHT_LINUX,
    QemuWay,
)

Runs = Sequence[Measured]
Figure = Callable[[Measured], float | None]
PARTS = (
    ("pause", "pause"),
    ("last pages", "last pages"),
    ("storage", "storage"),
    ("commit", "commit"),
    ("resume", "resume"),
)


@dataclass(frozen=True)
class Book:
    """The case results of one comparison, by name."""

    result: Compared
    by_name: dict[str, Found] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.by_name.update({found.case.name: found for found in self.result.found})

    def row(self, goal: Goal, names: Sequence[str], figures: Callable[..., list[float]]) -> Row:
        """Call `figures` with the runs of each named case. The result is missing if any case is."""
        for name in names:
            if lacks := self.lacks(name):
                return Row(goal, missing=lacks)
        return Row(goal, figures(*(self.by_name[name].runs for name in names)))

    def lacks(self, name: str) -> str:
        """Return why the case has no result, or an empty string."""
        found = self.by_name[name]
        return found.missing or ("" if found.runs else "it was not measured")

    def told(self, name: str, figure: Figure, unit: str, factor: float = 1.0) -> str:
        """Format one metric of a case, or the reason why it is missing."""
        spread = None if self.lacks(name) else self.by_name[name].spread(figure)
        words = self.lacks(name) or "none" if spread is None else f"{spread.times(factor)} {unit}"
        return f"{name}: {words}"


def total_rows(book: Book) -> list[Row]:
    theirs = [name for name in (PLAIN.name, MULTIFD.name) if not book.lacks(name)]

    def beside(ours: Runs, *others: Runs) -> list[float]:
        best = [min(run.total_s for run in runs) for runs in zip(*others, strict=True)]
        return ratios([run.total_s for run in ours], best)

    def cpu(ours: Runs, plain: Runs) -> list[float]:
        return ratios([run.cpu_s for run in ours], [run.cpu_s for run in plain])

    goal = Goal(
        "total time, 2 streams, zero pages, no checksums, beside QEMU's best pre-copy", 0.75
    )
    needed = theirs or [PLAIN.name]
    row = book.row(goal, [FASTEST, *needed], beside)
    checked = book.row(Goal("with checksums", 0.75), [CHECKED, *needed], beside)
    names = (FASTEST, CHECKED, PLAIN.name, MULTIFD.name)
    with_checks = f"with checksums: {Spread.of(checked.figures)} x" if checked.figures else ""
    totals = [book.told(name, lambda run: run.total_s, "s") for name in names]
    processor = Goal("CPU of both sides, zero pages and checksums, beside QEMU plain", 0.7)
    return [
        row.with_beside(with_checks, *totals),
        book.row(processor, [OURS, PLAIN.name], cpu).with_beside(
            *(
                book.told(name, lambda run: run.cpu_s_per_gib, "s/GiB")
                for name in (OURS, PLAIN.name)
            )
        ),
        *(_memory_row(book, side) for side in ("source", "target")),
    ]


def _memory_row(book: Book, side: str) -> Row:
    def over(ours: Runs) -> list[float]:
        return [run.over_bytes[side] / (1 << 20) for run in ours]

    goal = replace(OVER_VM, name=f"memory of the {side}'s agent over its VM's")
    row = book.row(goal, [OURS], over)
    if not row.figures:
        return row
    anonymous = book.by_name[OURS].spread(lambda run: run.over_bytes[f"{side}, anonymous"])
    libraries = "" if anonymous is None else f"without libraries: {anonymous.times(2**-20)} MiB"
    return row.with_beside(libraries)


def blackout_rows(book: Book) -> list[Row]:
    def without_flush(ours: Runs) -> list[float]:
        return [(run.blackout_s - run.flush_s) * 1e3 for run in ours]

    def without_commit(run: Measured) -> float:
        return run.blackout_s - run.parts.get("commit", 0.0)

    names = (PRE, TIGHT_LINUX.name, TIGHT.name, PLAIN.name)
    goal = Goal("blackout without the flush of S11, guest at 20 MB/s over 64 MiB", 5.0, "ms")
    gap = Goal("the guest's gap, S11 and all, beside a Linux in QEMU with a limit of 5 ms", 0.3)
    return [
        book.row(goal, [PRE], without_flush).with_beside(
            *_parts(book, PRE),
            book.told(PRE, lambda run: run.flush_s, "ms for the flush", 1e3),
            book.told(PRE, without_commit, "ms without the commit", 1e3),
        ),
        book.row(gap, names[:2], _gaps).with_beside(
            _gap_beside(book, PRE, TIGHT, "the smallest guest"),
            _gap_beside(book, PRE, PLAIN, "its default"),
            *_gaps_of(book, names),
        ),
    ]


def _gap_beside(book: Book, ours: str, way: QemuWay, words: str) -> str:
    row = book.row(Goal(words, 1.0), [ours, way.name], _gaps)
    return f"vs. {words}: {Spread.of(row.figures)} x" if row.figures else ""


def _gaps_of(book: Book, names: Sequence[str]) -> list[str]:
    return [book.told(name, lambda run: run.gap_s, "ms", 1e3) for name in names]


def _gaps(ours: Runs, theirs: Runs) -> list[float]:
    pairs = zip(ours, theirs, strict=True)
    return [a.gap_s / b.gap_s for a, b in pairs if a.gap_s is not None and b.gap_s]


def _parts(book: Book, name: str) -> list[str]:
    """Format the spread of the whole blackout, of each of its parts, and of CPU steal."""
    if book.lacks(name):
        return []
    found = book.by_name[name]
    spreads = {"whole": found.spread(lambda run: run.blackout_s)}
    for words, key in PARTS:
        spreads[words] = Spread.of(run.parts.get(key, 0.0) for run in found.runs)
    told = [f"{words}: {one.times(1e3)} ms" for words, one in spreads.items() if one is not None]
    stolen = Spread.of(run.stolen_share for run in found.runs)
    return [*told, f"CPU steal: {stolen.times(100)} %"]


def post_copy_rows(book: Book) -> list[Row]:
    def blackout(ours: Runs) -> list[float]:
        return [run.blackout_s * 1e3 for run in ours]

    def total(ours: Runs, theirs: Runs) -> list[float]:
        return ratios([run.total_s for run in ours], [run.total_s for run in theirs])

    both = (POST, POST_COPY.name)
    totals = [book.told(name, lambda run: run.total_s, "s") for name in both]
    pause = book.row(Goal("post-copy: blackout", 5.0, "ms"), [POST], blackout)
    of_linux = (POST, POST_COPY_LINUX.name)
    gap = book.row(Goal("post-copy: gap beside that of a Linux in QEMU", 0.5), of_linux, _gaps)
    whole = book.row(Goal("post-copy: total beside QEMU's", 0.75), both, total)
    return [
        pause.with_beside(*_parts(book, POST)),
        gap.with_beside(
            _gap_beside(book, POST, POST_COPY, "the smallest guest"),
            *_gaps_of(book, (*both, POST_COPY_LINUX.name)),
        ),
        whole.with_beside(*totals),
    ]


def fast_rows(book: Book) -> list[Row]:
    goal, only = (
        Goal("blackout, guest at 1 GB/s over 512 MiB", 15.0, "ms"),
        FAST_WRITER.cases[0].name,
    )
    row = book.row(goal, [only], lambda runs: [run.blackout_s * 1e3 for run in runs])
    rounds = book.told(only, lambda run: float(len(run.rounds)), "rounds")
    return [row.with_beside(*_parts(book, only), rounds)]


def text_rows(book: Book) -> list[Row]:
    def faster(off: Runs, on: Runs) -> list[float]:
        return ratios([run.total_s for run in off], [run.total_s for run in on])

    goal = Goal("text over 1 Gbit/s: packed so much faster", 2.5, at_least=True)
    two = book.row(goal, ["off", "auto, 2 streams"], faster)
    with_two = f"with 2 streams: {Spread.of(two.figures)} x" if two.figures else ""
    wires = [book.told(name, lambda run: run.wire_bytes, "MB", 1e-6) for name in ("off", "auto")]
    totals = [book.told(name, lambda run: run.total_s, "s") for name in ("off", "auto")]
    return [book.row(goal, ["off", "auto"], faster).with_beside(with_two, *totals, *wires)]


def random_rows(book: Book) -> list[Row]:
    def slower(off: Runs, on: Runs) -> list[float]:
        return ratios([run.total_s for run in on], [run.total_s for run in off])

    goal = Goal("random memory over 1 Gbit/s: packed beside off", 1.03)
    return [book.row(goal, ["off", "auto"], slower)]


def delta_rows(book: Book) -> list[Row]:
    def share(runs: Runs) -> list[float]:
        return ratios([run.later_bytes for run in runs], [run.later_page_bytes for run in runs])

    goal = Goal("deltas of hot pages, 64 bytes changed: bytes of later rounds beside raw", 0.15)
    wires = [book.told(name, lambda run: run.wire_bytes, "MB", 1e-6) for name in book.by_name]
    totals = [book.told(name, lambda run: run.total_s, "s") for name in book.by_name]
    return [book.row(goal, ["delta"], share).with_beside(*wires, *totals)]


def forecast_rows(book: Book) -> list[Row]:
    """Return the prediction errors over all workloads. Blackouts under 50 ms are excluded."""
    rows = []
    for name, key, of, limit, from_s in (
        ("total", "total_s", "whole_s", 0.1, 0.0),
        ("bytes", "wire_bytes", "wire_bytes", 0.1, 0.0),
        ("blackout over 50 ms", "blackout_s", "blackout_s", 0.2, 0.05),
    ):
        errors, each = list[float](), list[str]()
        for found in book.result.found:
            all_of = [_error(run, key, getattr(run, of), from_s) for run in found.runs]
            some = [error for error in all_of if error is not None]
            errors += some
            each += [f"{found.case.name}: {Spread.of(some)}"] if some else []
            each += [f"{found.case.name}: {found.missing}"] if found.missing else []
        lacks = "" if errors else "no migration had such a prediction"
        rows.append(Row(Goal(f"forecast: error of {name}", limit), errors, lacks, "; ".join(each)))
    return rows


def _error(run: Measured, key: str, measured: float, from_s: float) -> float | None:
    told = (run.predicted or {}).get(key)
    if told is None or not measured or (from_s and measured < from_s):
        return None
    return float(abs(told - measured) / measured)


def verify_rows(book: Book) -> list[Row]:
    """Return the verification results.

    A mismatch fails the migration, so every failure counts, even if its retry succeeded.
    """
    cases = book.result.found
    failed = [f"{found.case.name}: {why}" for found in cases for why in found.failures]
    told = [float(run.verified is True) for found in cases for run in found.runs]
    told += [0.0] * len(failed)
    goal = Goal("both memories alike at the switch", 1.0, "of all", at_least=True, worst=True)
    return [Row(goal, told, "it was not measured", "; ".join(failed)), _memory_of_all(cases)]


def _memory_of_all(cases: Sequence[Found]) -> Row:
    """Return the agents' memory overhead over all cases except those with a requested delta
    cache.
    """
    plain = [found for found in cases if "delta" not in found.case.travel]
    over = [(run.most_over_mib, found.case.name) for found in plain for run in found.runs]
    goal = replace(OVER_VM, name=f"{OVER_VM.name}, all cases without deltas")
    most = f"highest in {max(over)[1]}" if over else ""
    return Row(goal, [mib for mib, _ in over], "it was not measured", most)


ROWS_OF: dict[str, Callable[[Book], list[Row]]] = {
    TOTAL.name: total_rows,
    BLACKOUT.name: blackout_rows,
    POSTED.name: post_copy_rows,
    FAST_WRITER.name: fast_rows,
    PACKED_TEXT.name: text_rows,
    PACKED_RANDOM.name: random_rows,
    DELTAS.name: delta_rows,
    FORECASTS.name: forecast_rows,
    VERIFIED.name: verify_rows,
}

"""Run each `Part` of `make bench` and format its result."""

import tempfile
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import rich.table
import uvloop

from lab.bench import Part
from lab.bench.cluster import failover, one_wire, scale
from lab.bench.cluster.failover import Failover
from lab.bench.cluster.heartbeats import CONTROL, PRODUCT, Beats, beats_under, full_load
from lab.bench.cluster.scale import Rest
from lab.bench.migration import (
    codecs,
    curves,
    draining,
    emulated,
    interference,
    migrations,
    page_path,
)
from lab.bench.migration.migrations import Move, whole_migrations
from lab.bench.migration.page_path import in_words
from lab.bench.migration.run_goals import judged
from lab.bench.report import Section, as_rich, of_rich
from lab.bench.storage import guest_io, initiators, redirected
from protocol.units import exact_size, plural

FAILOVER_ROUNDS_MAX = 3
"""A round kills seven nodes for each VM count and takes about two minutes."""


Note = Callable[[str], None]


@dataclass(frozen=True, slots=True)
class Came:
    """A benchmark's output: JSON data under `key`, terminal tables and report sections."""

    key: str
    data: Any
    tables: list[rich.table.Table]
    sections: list[Section] = field(default_factory=list)


def came(key: str, data: Any, table: rich.table.Table) -> Came:
    title = key.replace("_", " ")
    return Came(key, data, [table], [Section(title, "", [of_rich(table)])])


def measured(
    part: Part, memory_bytes: int, rounds: int, note: Note, only: Sequence[str] = ()
) -> Came:
    """Run one benchmark. A non-empty `only` limits the goals benchmark to the named goals."""
    memory = exact_size(memory_bytes)
    match part:
        case Part.PAGE_PATH:
            results = page_path.page_path(memory_bytes, rounds, note)
            title = f"Page path: {memory} of random pages, {plural(rounds, 'round')}"
            table = page_path.as_table(title, results)
            return came("page_path", page_path.as_data(results), table)
        case Part.CODECS:
            packed = codecs.codecs(memory_bytes, rounds, note)
            title = f"Codecs at 118 MB/s, {plural(rounds, 'round')}"
            return came("codecs", codecs.as_data(packed), codecs.as_table(title, packed))
        case Part.MIGRATIONS:
            moved = moves(memory_bytes, rounds, note)
            title = (
                f"Migrations of an idle guest with {memory} of random pages, "
                f"{plural(rounds, 'round')}"
            )
            return came("migrations", migrations.as_data(moved), moves_table(title, moved))
        case Part.HEARTBEATS:
            found = heartbeats(note)
            data = {name: beats.as_data() for name, beats in found}
            return came("heartbeats", data, beats_table(found))
        case Part.FAILOVER:
            deaths = failovers(min(rounds, FAILOVER_ROUNDS_MAX), note)
            return came("failover", failover.as_data(deaths), failover_table(deaths))
        case Part.SCALE:
            rest = at_rest(note)
            return came("scale", rest.as_data(), rest_table(rest))
        case Part.STORAGE:
            stored = volumes(rounds, note)
            return came("storage", stored.as_data(), guest_io.as_table(stored))
        case Part.INITIATORS | Part.TARGETS | Part.REDIRECTED:
            return duelled(part, rounds, note)
        case Part.DRAIN | Part.INTERFERENCE:
            return together(part, memory_bytes, rounds, note)
        case Part.CURVES:
            return long_ones(memory_bytes, rounds, note)
        case Part.ONE_WIRE:
            shared = one_wire_beats(note)
            return came("one_wire", shared.as_data(), one_wire.as_table(shared))
        case Part.EMULATED:
            wired = over_emulated_wires(memory_bytes, rounds, note)
            return came("emulated", wired.as_data(), emulated.as_table(memory_bytes, wired))
        case Part.GOALS:
            return goals(memory_bytes, rounds, note, only)


def duelled(part: Part, rounds: int, note: Note) -> Came:
    """Run a pairwise storage benchmark."""
    match part:
        case Part.INITIATORS:
            duels, title = initiators.initiators(rounds, note), "hvlab's initiator vs. libiscsi"
        case Part.TARGETS:
            duels = [*initiators.targets(rounds, note), *initiators.files(rounds, note)]
            title = "hvlab's target vs. tgtd"
        case _:
            duels, title = redirected.redirected(rounds, note), "Redirected vs. direct I/O"
    data = {duel.name: duel.as_data() for duel in duels}
    return came(part.value, data, initiators.as_table(title, duels))


def together(part: Part, memory_bytes: int, rounds: int, note: Note) -> Came:
    """Run a benchmark that needs several VMs."""
    with tempfile.TemporaryDirectory(prefix="hvlab-bench-") as name:
        folder = Path(name)
        if part is Part.DRAIN:
            drained = uvloop.run(draining.drains(memory_bytes, rounds, folder, note))
            return came(part.value, drained.as_data(), draining.as_table(drained))
        shared = uvloop.run(interference.interference(memory_bytes, rounds, folder, note))
        return came(part.value, shared.as_data(), interference.as_table(shared))


def long_ones(memory_bytes: int, rounds: int, note: Note) -> Came:
    with tempfile.TemporaryDirectory(prefix="hvlab-bench-") as folder:
        found = uvloop.run(curves.measured(memory_bytes, rounds, Path(folder), note))
    told = curves.section(found)
    return Came("curves", found.as_data(), [as_rich(one) for one in told.tables], [told])


def one_wire_beats(note: Note) -> one_wire.Shared:
    with tempfile.TemporaryDirectory(prefix="hvlab-bench-") as folder:
        return uvloop.run(one_wire.on_one_wire(Path(folder), note))


def over_emulated_wires(memory_bytes: int, rounds: int, note: Note) -> emulated.Emulated:
    with tempfile.TemporaryDirectory(prefix="hvlab-bench-") as folder:
        return uvloop.run(emulated.emulated(memory_bytes, rounds, Path(folder), note))


def goals(memory_bytes: int, rounds: int, note: Note, only: Sequence[str]) -> Came:
    with tempfile.TemporaryDirectory(prefix="hvlab-bench-") as folder:
        held = judged(memory_bytes, rounds, Path(folder), note, only)
    return Came("goals", held.as_data(), [as_rich(held.table())], held.sections())


def moves(memory_bytes: int, rounds: int, note: Callable[[str], None]) -> list[Move]:
    with tempfile.TemporaryDirectory(prefix="hvlab-bench-") as folder:
        return uvloop.run(whole_migrations(memory_bytes, rounds, Path(folder), note))


def moves_table(title: str, found: list[Move]) -> rich.table.Table:
    table = rich.table.Table(title=title, caption="median (min - max)")
    table.add_column("what")
    table.add_column("figure", justify="right")
    rows = {
        "round 0, GB/s": [move.goodput_bytes_per_s / 1e9 for move in found],
        "bare loop, GB/s": [move.bare_bytes_per_s / 1e9 for move in found],
        "ratio": [move.ratio for move in found],
        "copy part of the blackout, ms": [move.copy_s * 1e3 for move in found],
        "blackout, ms": [sum(move.blackout.values()) * 1e3 for move in found],
        "whole migration, s": [move.total_s for move in found],
    }
    for name, figures in rows.items():
        table.add_row(name, in_words(figures))
    return table


def heartbeats(note: Callable[[str], None]) -> list[tuple[str, Beats]]:
    """Measure heartbeats during migrations, with a control that sends pages on the event loop."""
    load = full_load()
    found = []
    for name, agent in (("pages in threads", PRODUCT), ("pages on the loop", CONTROL)):
        note(f"heartbeats, {name}")
        with tempfile.TemporaryDirectory(prefix="hvlab-bench-") as folder:
            beats = uvloop.run(beats_under(load, Path(folder), note, agent))
        found.append((name, beats))
    return found


def beats_table(found: list[tuple[str, Beats]]) -> rich.table.Table:
    table = rich.table.Table(title="Heartbeat gaps during back-to-back migrations")
    table.add_column("agents")
    for heading in ("migrations", "median s", "p99.9 s", "longest s"):
        table.add_column(heading, justify="right")
    table.add_column("verdict")
    for name, beats in found:
        figures = (beats.median_s, beats.long_s, beats.longest_s)
        words = [f"{figure:.3f}" for figure in figures]
        table.add_row(name, str(beats.migrations), *words, beats.suffer or "not affected")
    return table


def failovers(rounds: int, note: Callable[[str], None]) -> list[Failover]:
    with tempfile.TemporaryDirectory(prefix="hvlab-bench-") as folder:
        return uvloop.run(failover.failovers(rounds, Path(folder), note))


def failover_table(found: list[Failover]) -> rich.table.Table:
    delay_ms, threshold = failover.TIMING.delay_s * 1000, failover.TIMING.threshold
    table = rich.table.Table(
        title=f"Seconds after a node is killed: delay {delay_ms:g} ms, threshold {threshold}",
        caption="median (min - max); limits are the bounds in docs/concepts/protocol.md",
    )
    table.add_column("killed node")
    for heading in ("VMs", "declared down", "view committed", "limit", "first VM running"):
        table.add_column(heading, justify="right")
    for heading in ("all running", "limit", "result"):
        table.add_column(heading, justify="right")
    for row in failover.rows(found):
        table.add_row(*row)
    return table


def at_rest(note: Callable[[str], None]) -> Rest:
    with tempfile.TemporaryDirectory(prefix="hvlab-bench-") as folder:
        return uvloop.run(scale.at_rest(scale.FULL, Path(folder), note))


def rest_table(rest: Rest) -> rich.table.Table:
    table = rich.table.Table(title="A large idle cluster", caption="median (min - max)")
    table.add_column("what")
    table.add_column("figure", justify="right")
    for name, figure in scale.in_words(rest):
        table.add_row(name, figure)
    return table


def volumes(rounds: int, note: Callable[[str], None]) -> guest_io.Storage:
    with tempfile.TemporaryDirectory(prefix="hvlab-bench-") as folder:
        return uvloop.run(guest_io.storage(rounds, Path(folder), note))

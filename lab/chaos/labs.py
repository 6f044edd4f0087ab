"""Lives on real labs: each lab is started, recorded, hurt, judged and ended."""

import asyncio
import contextlib
import secrets
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable
from dataclasses import asdict, dataclass, replace
from random import Random
from typing import Any

from lab.chaos.life import Life, Tally, tally_of
from lab.chaos.live import Broken, Director, Judge, LiveChaos
from lab.chaos.maker import Maker, Terms
from lab.chaos.schedule import Schedule, new_schedule
from lab.checker.copies import runs_of
from lab.checker.judge import judged
from lab.checker.record import Event, Record, as_text
from lab.cluster import Cluster, running
from lab.deploy.form_cluster import keep_logs
from lab.fabric.layout import Fabric
from lab.faults.clock_control import CLOCK_RATES
from lab.home import Home
from lab.recording.live import Recorder
from lab.scenarios.history import History, Span, history_since
from lab.scenarios.live.lab import DELAY_S, THRESHOLD, topology_for
from lab.scenarios.standing import Standing
from protocol.names import QuorumMode

LIFE_S = 300.0
"""How long one lab is hurt."""

STEPS = ("S5", "S6")
"""Of a migration; others are over before anybody has looked."""

MADE_OF = (
    *[(3, QuorumMode.NODE_MAJORITY, 0)] * 3,
    (4, QuorumMode.NODE_AND_DISK, 0),
    (2, QuorumMode.NODE_AND_SHARE, 0),
    *[(3, QuorumMode.NODE_MAJORITY, 2)] * 2,
)
"""How many nodes, how votes are counted, and how many volumes all share."""

ATTEMPTS_MAX = 1000
"""More than a life has."""

Note = Callable[[str], None]


def head_of(seed: int) -> Schedule:
    """What the lab of a seed is made of."""
    nodes, mode, volumes = Random(f"{seed}/made of").choice(MADE_OF)
    return new_schedule(nodes, mode, volumes, "grace 10")


def clocks_of(seed: int, nodes: Iterable[str]) -> dict[str, float]:
    """How fast the clock of each node runs."""
    random = Random(f"{seed}/clocks")
    return {node: random.uniform(*CLOCK_RATES) for node in nodes}


def maker_for(schedule: Schedule, seed: int, lasts_s: float) -> Maker:
    script = schedule.script()
    mode, lease_s = script.made_of["mode"], DELAY_S * THRESHOLD
    what = (script.nodes, mode, lease_s, lasts_s, STEPS)
    return Maker(seed, Terms(*what, is_real=True, volumes=script.volumes))


@dataclass(frozen=True, slots=True)
class Ground:
    """Where labs live. `keep` is told the name of each before it starts."""

    home: Home
    fabric: Fabric
    keep: Note
    note: Note
    in_order: Callable[[Coroutine[Any, Any, Any]], Coroutine[Any, Any, Any]]
    """Lets signals end it as Ctrl-C does."""


async def lived(seed: int, schedule: Schedule, director: Director, ground: Ground) -> Life:
    """One life; if a promise was broken its record and its logs are kept in the home."""
    script = schedule.script()
    calm = topology_for(script, f"chaos-{secrets.token_hex(2)}").with_relay()
    topology = calm.with_clocks(clocks_of(seed, calm.nodes))
    home, note = ground.home, ground.note
    judge, trouble = Judge(), ""
    ground.keep(topology.name)
    async with running(topology, home, fabric=ground.fabric) as cluster:
        chaos = LiveChaos(cluster, script, director, judge, note)
        async with recorded(cluster, judge):
            try:
                await chaos.play()
                tally = tally_of(await _history(chaos), chaos.settled_s)
            except Broken as exc:
                trouble, tally = str(exc), Tally()
        record = Record(replace(line, number=at) for at, line in enumerate(judge.lines, 1))
        judgement = judged(record)
        found = [
            f"{one.invariant.id}: {proof.text}"
            for one in judgement.findings
            for proof in one.contradictions
        ]
        trouble = "; ".join(dict.fromkeys([*filter(None, [trouble]), *found]))
        if trouble:
            keep_logs(cluster.lab, home)
            path = home.failed_logs(topology.name) / "record.jsonl"
            path.write_text("".join(map(as_text, judge.lines)), encoding="utf-8")
            note(f"logs, and the record for hvlab check: {path.parent}")
    return Life(
        seed=seed,
        fabric=ground.fabric.name,
        schedule=schedule.with_lines(chaos.schedule).text(),
        played_s=chaos.now_s,
        trouble=trouble,
        vague="; ".join([*chaos.vague, *filter(None, [judgement.doubt])]),
        tally=tally,
    )


@contextlib.asynccontextmanager
async def recorded(cluster: Cluster, judge: Judge) -> AsyncIterator[None]:
    """Inside, all that the lab does is written down and judged."""
    recorder = Recorder(cluster.lab, cluster.api, judge.write)
    task = asyncio.create_task(recorder.record())
    try:
        yield
    finally:
        recorder.stop.set()
        await task


async def _history(chaos: LiveChaos) -> History:
    """Of what was recorded, and what the coordinator remembers of migrations."""
    record, began_s = Record(chaos.judge.lines), chaos.began_wall_s
    spans = [
        Span(
            vm,
            run.first.node,
            run.copy,
            run.first.epoch,
            run.began_s - began_s,
            run.ended_s - began_s,
        )
        for vm, copies in record.copies.items()
        for run in runs_of(copies)
    ]
    attempts = await chaos.cluster.api.get("/attempts", limit=ATTEMPTS_MAX)
    events = map(asdict, record.of(Event))
    end = Standing({}, {})
    return history_since(began_s, chaos.now_s, spans, chaos.deeds, events, attempts, end)

"""Chaos runs on live labs: start a lab, record it, inject faults, check the record and stop it."""

import asyncio
import contextlib
import secrets
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable
from dataclasses import asdict, dataclass, field, replace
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
from lab.topology.topology import Topology
from protocol.names import QuorumMode

LIFE_S = 300.0
"""The maximum duration of one run."""

STEPS = ("S5", "S6")
"""The migration steps that last long enough to be observed: the pre-copy rounds."""

MADE_OF = (
    *[(3, QuorumMode.NODE_MAJORITY, 0)] * 3,
    (4, QuorumMode.NODE_AND_DISK, 0),
    (2, QuorumMode.NODE_AND_SHARE, 0),
    *[(3, QuorumMode.NODE_MAJORITY, 2)] * 2,
)
"""The lab configurations to choose from: nodes, quorum mode and shared volumes."""

ATTEMPTS_MAX = 1000
"""More attempts than any run makes."""

Note = Callable[[str], None]


def head_of(seed: int) -> Schedule:
    """Return an empty schedule with the lab configuration of this seed."""
    nodes, mode, volumes = Random(f"{seed}/made of").choice(MADE_OF)
    return new_schedule(nodes, mode, volumes, "grace 10")


def clocks_of(seed: int, nodes: Iterable[str]) -> dict[str, float]:
    """Return a random clock rate for each node."""
    random = Random(f"{seed}/clocks")
    return {node: random.uniform(*CLOCK_RATES) for node in nodes}


def maker_for(schedule: Schedule, seed: int, lasts_s: float) -> Maker:
    script = schedule.script()
    mode, lease_s = script.made_of["mode"], DELAY_S * THRESHOLD
    what = (script.nodes, mode, lease_s, lasts_s, STEPS)
    return Maker(seed, Terms(*what, is_real=True, volumes=script.volumes))


@dataclass(frozen=True, slots=True)
class Ground:
    """The environment of live runs. `register` is called with each lab's name before it starts."""

    home: Home
    fabric: Fabric
    keep: Note
    note: Note
    in_order: Callable[[Coroutine[Any, Any, Any]], Coroutine[Any, Any, Any]]
    """Wraps a coroutine so that termination signals cancel it as Ctrl-C does."""


@dataclass
class CheckedLab:
    """A running lab whose run is recorded and checked."""

    cluster: Cluster
    judge: Judge = field(default_factory=Judge)
    failures: list[str] = field(default_factory=list)
    doubts: list[str] = field(default_factory=list)
    """Reasons why the run is inconclusive."""

    keeps_logs: bool = False
    """Keep the logs and the run record even if there is no failure."""


@contextlib.asynccontextmanager
async def checked_lab(
    topology: Topology, ground: Ground, *, check_liveness: bool = True
) -> AsyncIterator[CheckedLab]:
    """Start a lab, record it while the block runs, check the record and stop the lab.

    The checker's findings are appended to those that the block has put in `failures` and
    `inconclusive`. After a failure, the logs and the run record are kept in the home's `failed`
    folder. Without `check_liveness`, only the safety invariants (ids that begin with I) count.
    """
    ground.keep(topology.name)
    async with running(topology, ground.home, fabric=ground.fabric) as cluster:
        lab = CheckedLab(cluster)
        async with recorded(cluster, lab.judge):
            yield lab
        lines = lab.judge.lines
        judgement = judged(Record(replace(line, number=at) for at, line in enumerate(lines, 1)))
        found = [
            f"{one.invariant.id}: {proof.text}"
            for one in judgement.findings
            if check_liveness or one.invariant.id.startswith("I")
            for proof in one.contradictions
        ]
        lab.failures = list(dict.fromkeys([*lab.failures, *found]))
        if judgement.doubt:
            lab.doubts.append(judgement.doubt)
        if lab.failures or lab.keeps_logs:
            keep_logs(cluster.lab, ground.home)
            path = ground.home.failed_logs(topology.name) / "record.jsonl"
            path.write_text("".join(map(as_text, lines)), encoding="utf-8")
            ground.note(f"logs and the run record for hvlab check: {path.parent}")


async def lived(seed: int, schedule: Schedule, director: Director, ground: Ground) -> Life:
    """Run chaos on one new lab. After a failure, its record and logs are kept in the home."""
    script = schedule.script()
    calm = topology_for(script, f"chaos-{secrets.token_hex(2)}").with_relay()
    tally = Tally()
    async with checked_lab(calm.with_clocks(clocks_of(seed, calm.nodes)), ground) as lab:
        chaos = LiveChaos(lab.cluster, script, director, lab.judge, ground.note)
        try:
            await chaos.play()
            tally = tally_of(await _history(chaos), chaos.settled_s)
        except Broken as exc:
            lab.failures.append(str(exc))
        lab.doubts += chaos.vague
    return Life(
        seed=seed,
        fabric=ground.fabric.name,
        schedule=schedule.with_lines(chaos.schedule).text(),
        played_s=chaos.now_s,
        trouble="; ".join(lab.failures),
        inconclusive_reason="; ".join(lab.doubts),
        tally=tally,
    )


@contextlib.asynccontextmanager
async def recorded(cluster: Cluster, judge: Judge) -> AsyncIterator[None]:
    """Record the lab into `checker` during the block."""
    recorder = Recorder(cluster.lab, cluster.api, judge.write)
    task = asyncio.create_task(recorder.record())
    try:
        yield
    finally:
        recorder.stop.set()
        await task


async def _history(chaos: LiveChaos) -> History:
    """Build the history from the run record and the coordinator's list of migration attempts."""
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

"""Chaos in simulation: many short runs, each with its own seed."""

import math
import traceback
from collections.abc import Callable, Mapping
from random import Random
from typing import Any

from lab.chaos.life import NOT_WELL, Life, Tally, tally_of
from lab.chaos.maker import Maker, Terms
from lab.chaos.schedule import Schedule, line_of, new_schedule, timed
from lab.chaos.seen import Move, Seen
from lab.scenarios.playing import SIMULATED
from lab.scenarios.simulated.runner import WELL, Story
from lab.simulation.cluster import SimCluster
from lab.simulation.invariants.votes import Violation
from lab.simulation.storage.volume_operators import begin_anew
from protocol.names import AttemptId, QuorumMode, Step

LIFE_S = 600.0
"""The maximum time for which one run injects faults."""

CODED_EVERY = 10
"""In every tenth run, each message is encoded and decoded in transit."""

MADE_OF = (
    *[(3, QuorumMode.NODE_MAJORITY, 0)] * 3,
    *[(5, QuorumMode.NODE_MAJORITY, 0)] * 2,
    *[(4, QuorumMode.NODE_AND_DISK, 0)] * 2,
    (2, QuorumMode.NODE_AND_SHARE, 0),
    (3, QuorumMode.DISK_ONLY, 0),
    *[(3, QuorumMode.NODE_MAJORITY, 2)] * 2,
)
"""The lab configurations to choose from: nodes, quorum mode and shared volumes."""

STEPS = tuple(step.value for step in list(Step)[1:] if step is not Step.PULL)
"""The migration steps at which faults are injected. The default policy has no post-copy (S14)."""

MAX_S = 3600.0
"""A limit for runs whose generator never finishes."""


def head_of(seed: int) -> Schedule:
    """Return an empty schedule with the lab configuration of this seed."""
    nodes, mode, volumes = Random(f"{seed}/made of").choice(MADE_OF)
    return new_schedule(nodes, mode, volumes, f"grace 20 noise on seed {seed}")


class SimChaos:
    """One simulated chaos run."""

    def __init__(self, seed: int, lasts_s: float = LIFE_S) -> None:
        self.seed, self.schedule = seed, head_of(seed)
        script = self.schedule.script()
        self.story = Story(script, is_coded=seed % CODED_EVERY == CODED_EVERY - 1)
        self.cluster = self.story.cluster
        timing, mode = self.cluster.setting.timing, script.made_of["mode"]
        lease_s = timing.delay_s * timing.threshold
        terms = Terms(script.nodes, mode, lease_s, lasts_s, STEPS, volumes=script.volumes)
        self.maker = Maker(seed, terms)
        self._lines: list[str] = []
        self._looked: Callable[..., object] = self.cluster.world.after_event
        self._began_s = 0.0
        self._asks_s = math.inf
        self._well_s: float | None = None
        self._has_news = False

    def play(self) -> Life:
        """Run until the cluster is healthy again or an invariant is violated."""
        trouble = ""
        try:
            self._begin()
            self.cluster.world.run_while(self._goes_on, self._began_s + MAX_S)
            trouble = ended(self.story)
        except Exception as broken:
            trouble = told(broken)
        return Life(
            seed=self.seed,
            fabric=SIMULATED,
            schedule=self.text if trouble else "",
            played_s=self.story.now_s,
            trouble=trouble,
            tally=Tally() if trouble else tally_of(self.story.history(), self._settled_s),
            log=tuple(self.story.log) if trouble else (),
        )

    @property
    def _settled_s(self) -> float:
        well_s = self.story.now_s if self._well_s is None else self._well_s
        return well_s - self.maker.healed_s

    @property
    def text(self) -> str:
        """The commands so far, as a script."""
        return self.schedule.with_lines(self._lines).text()

    def _begin(self) -> None:
        self.story.begin()
        self._began_s = self.cluster.world.now
        for text in self.maker.first():
            self._carry_out(text)
        self.cluster.on_step.append(self._stepped)
        world = self.cluster.world
        self._looked, world.after_event = world.after_event, self._look
        self._wait()

    def _goes_on(self) -> bool:
        if self._well_s is None and self.story.now_s >= self.maker.healed_s:
            self._well_s = None if self.story.complaints() else self.story.now_s
        return not self.maker.is_over

    def _wait(self) -> None:
        if (next_s := self.maker.next_s) < self._asks_s:
            self._asks_s = next_s
            self.cluster.world.at(self._began_s + next_s, self._ask, next_s)

    def _ask(self, at_s: float) -> None:
        """Execute the due lines, unless this timer was superseded by an earlier one."""
        if at_s != self._asks_s:
            return
        self._asks_s = math.inf
        for text in self.maker.lines(at_s, seen(self.cluster)):
            self._lines.append(text)
            self.story.do(line_of(text, len(self._lines)))
        if not self.maker.is_over:
            self._wait()

    def _stepped(self, _step: Step, _attempt: AttemptId) -> None:
        self._has_news = True

    def _look(self) -> None:
        """Handle new migration steps at the same point as a scenario trigger would, so that a
        replay is identical.
        """
        self._looked()
        if self._has_news and not self.maker.is_over:
            self._has_news = False
            for text in self.maker.reached(self.story.now_s, seen(self.cluster)):
                self._carry_out(text)
            self._wait()

    def _carry_out(self, text: str) -> None:
        self._lines.append(timed(text, self.story.now_s))
        self.cluster.world.after(0.0, self.story.do, line_of(text, len(self._lines)))


def seen(cluster: SimCluster) -> Seen:
    """Return a snapshot of the cluster."""
    vms, view = cluster.checker.vms, cluster.checker.view
    nodes = [row.value for row in cluster.truth.range("node/") if row.value]
    members = view["members"] if view is not None and view["held"] else ()
    is_off = {vm: row["wish"] == "off" or row["failed"] for vm, row in vms.items()}
    return Seen(
        members=frozenset(member["node"] for member in members),
        owners={vm: row["owner"] for vm, row in vms.items() if not is_off[vm]},
        off=tuple(sorted(vm for vm in vms if is_off[vm])),
        redirected=tuple(row["volume"] for row in _disks(cluster) if row["redirected"]),
        paused=tuple(row["name"] for row in nodes if row["paused"]),
        stopped=tuple(row["name"] for row in nodes if row["stopped"]),
        move=_move(cluster),
    )


def _disks(cluster: SimCluster) -> list[Mapping[str, Any]]:
    return [] if cluster.san is None else [*cluster.storage_checks.disks.values()]


def _move(cluster: SimCluster) -> Move | None:
    newest = max(cluster.steps, default=AttemptId(0))
    row = cluster.checker.attempts.get(newest)
    if row is None or row["ended_at"] is not None or row["target"] is None:
        return None
    return Move(newest, row["source"], row["target"], cluster.steps[newest].value)


def ended(story: Story) -> str:
    """Let the cluster settle and return the failure text, which is empty if it is healthy.

    Raises Violation if a guest read invalid data.
    """
    begin_anew(story.cluster)
    last = story.end().splitlines()[-1][9:]
    story.cluster.disk_history.check()
    return "" if last == WELL else f"{NOT_WELL} at the end: {last}"


def told(broken: Exception) -> str:
    """Return the message of a violation, or the end of the traceback of any other exception."""
    if isinstance(broken, Violation):
        return str(broken)
    return "".join(traceback.format_exception(broken)[-4:]).rstrip()


def lived(seed: int, lasts_s: float = LIFE_S) -> Life:
    return SimChaos(seed, lasts_s).play()


def replayed(schedule: Schedule, seed: int | None = None) -> Life:
    """Replay a schedule in simulation."""
    script = schedule.script()
    story, trouble = Story(script, seed, is_coded=False), ""
    try:
        story.go()
        trouble = ended(story)
    except Exception as broken:
        trouble = told(broken)
    return Life(
        seed=script.seed if seed is None else seed,
        fabric=SIMULATED,
        schedule=schedule.text(),
        played_s=story.now_s,
        trouble=trouble,
        tally=Tally() if trouble else tally_of(story.history(), 0.0),
        log=tuple(story.log),
    )

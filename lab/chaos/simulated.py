"""Chaos in simulated time: many short lives of labs, each from a seed of its own."""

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
"""How long one lab is hurt."""

CODED_EVERY = 10
"""In every tenth lab each message becomes bytes on its way."""

MADE_OF = (
    *[(3, QuorumMode.NODE_MAJORITY, 0)] * 3,
    *[(5, QuorumMode.NODE_MAJORITY, 0)] * 2,
    *[(4, QuorumMode.NODE_AND_DISK, 0)] * 2,
    (2, QuorumMode.NODE_AND_SHARE, 0),
    (3, QuorumMode.DISK_ONLY, 0),
    *[(3, QuorumMode.NODE_MAJORITY, 2)] * 2,
)
"""How many nodes, how votes are counted, and how many volumes all share."""

STEPS = tuple(step.value for step in list(Step)[1:] if step is not Step.PULL)
"""All at which a migration can be hurt; its usual policy has no S14."""

MAX_S = 3600.0
"""A life that does not end by then has a maker that finds no end."""


def head_of(seed: int) -> Schedule:
    """What the lab of a seed is made of."""
    nodes, mode, volumes = Random(f"{seed}/made of").choice(MADE_OF)
    return new_schedule(nodes, mode, volumes, f"grace 20 weather rough seed {seed}")


class SimChaos:
    """One life."""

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
        """Until it has ended well, or a promise is broken."""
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
        """What was done so far, as a scenario."""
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
        """The maker's time has come, if it has not wanted to be asked sooner."""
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
        """As a trigger of a scenario does, so that a schedule can be played again."""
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
    """How it stands at this moment."""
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
    """What is wrong with how it came to rest; Violation if a guest has read what it must not."""
    begin_anew(story.cluster)
    last = story.end().splitlines()[-1][9:]
    story.cluster.disk_history.check()
    return "" if last == WELL else f"{NOT_WELL} in the end: {last}"


def told(broken: Exception) -> str:
    """A promise that was broken says so itself; of anything else one wants to know where."""
    if isinstance(broken, Violation):
        return str(broken)
    return "".join(traceback.format_exception(broken)[-4:]).rstrip()


def lived(seed: int, lasts_s: float = LIFE_S) -> Life:
    return SimChaos(seed, lasts_s).play()


def replayed(schedule: Schedule, seed: int | None = None) -> Life:
    """The life of a schedule that is played again."""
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

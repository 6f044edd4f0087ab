"""Takes steps in a public `Lab`, with one read after each, and collects what is wrong."""

import contextlib
import shlex
import time
import traceback
from collections import Counter
from collections.abc import AsyncIterator, Iterable
from dataclasses import dataclass
from pathlib import Path
from random import Random
from typing import Self

import hvlab
from cli.io.client import Client
from protocol.windows.personalities import Feature, Personality
from tests.live.model.driver import AT_ONCE
from tests.live.model.sequences.continuity import Continuity
from tests.live.model.sequences.reads import SPARE_BYTES, Read
from tests.live.model.sequences.results import cluster, faults, moves, storage, vms  # noqa: F401
from tests.live.model.sequences.table import RULES, Health, Outcome, Step, choose, find

TOPOLOGY = Path(__file__).with_name("lab.yaml")
WITNESSES = {"none": "", "disk": "{disk: quorum}", "share": "{share: share}"}
TIMINGS = {"fast": "{delay: 300ms, threshold: 12}", "slow": "{delay: 1000ms, threshold: 5}"}
"""Nodes report once in each heartbeat interval, so a slow one shows a stale answer more often."""


@dataclass(frozen=True)
class Setup:
    personality: str = "2019"
    witness: str = "none"
    timing: str = "slow"
    check: bool = False
    """Whether the invariant checker watches the lab."""

    @classmethod
    def of_seed(cls, seed: int, *, check: bool = False) -> Self:
        random = Random(seed)
        personalities = list(Personality)
        return cls(
            personality=personalities[seed % len(personalities)].value,
            witness=random.choice(list(WITNESSES)),
            timing=random.choice(list(TIMINGS)),
            check=check,
        )

    @property
    def topology(self) -> str:
        witness = WITNESSES[self.witness]
        quorum = f"quorum: {{witness: {witness}}}\n" if witness else ""
        return f"{TOPOLOGY.read_text()}timing: {TIMINGS[self.timing]}\n{quorum}"


@dataclass(frozen=True)
class Finding:
    kind: str
    """Equal for two findings that count as the same."""

    text: str
    steps: tuple[str, ...]
    """Those that were taken, up to the one that it is about."""


class Walk:
    def __init__(self, lab: hvlab.Lab, folder: Path) -> None:
        self.lab = lab
        self.folder = folder
        self.api = Client(lab.api, timeout_s=0)
        self.health = Health.WHOLE
        self.steps: list[str] = []
        self.findings: list[Finding] = []
        self.seconds: Counter[str] = Counter()
        """The time that the steps took, by template."""

        self._continuity = Continuity()
        self._words = {"$DIR": str(folder)}

    async def begin(self) -> None:
        disks = await self.api.get("/disks")
        [self._words["$SPARE"]] = [row["id"] for row in disks if row["size_bytes"] == SPARE_BYTES]
        self.now = await self._read()
        self._note(self._continuity.breaks(self.now))

    async def take_random_steps(self, seed: int, count: int) -> None:
        """Every second lab prefers one module's commands, so that their steps meet."""
        preferred = Random(seed).choice(sorted({rule.check.__module__ for rule in RULES}))
        factor = 1 if seed % 2 else 3
        weights = [
            rule.weight * (factor if rule.check.__module__ == preferred else 1) for rule in RULES
        ]
        for number in range(count):
            # A step's draws depend on the lab's state, so they must not shift those of later steps.
            await self.take(choose(Random(f"{seed}/{number}"), weights, self.now, self.health))

    async def replay(self, lines: Iterable[str]) -> None:
        """Take those of the steps that are legitimate when their turn comes."""
        for line in lines:
            if step := find(line, self.now, self.health):
                await self.take(step)

    async def take(self, step: Step) -> None:
        rule, before, health = step.rule, self.now, self.health
        self.steps.append(str(step))
        began_s = time.monotonic()
        has_succeeded = True
        try:
            answer = await step.take(self.lab, self._expand)
        except (hvlab.LabError, hvlab.NotSeen) as error:
            has_succeeded = False
            if not rule.may_fail:
                code = getattr(error, "code", "") or type(error).__name__
                self._note([(f"`{rule.template}` failed with {code}", str(error))])
        self.seconds[rule.template] += time.monotonic() - began_s
        self.health = rule.leaves or health
        further = None
        if has_succeeded and rule.reads:
            further = await self.lab.run(*self._expand(step.fill(rule.reads)))
        if self.health is not Health.NO_COORDINATOR:
            self.now = await self._read()
        if has_succeeded:
            self._check(step, Outcome(before, self.now, answer, further, health))
        restarted = set(rule.restarts(before, *step.arguments))
        if (health | self.health) & Health.FAILING_OVER:
            restarted |= {*before.vms, *before.nodes}
        self._continuity.forget(before, restarted)
        self._note(self._continuity.breaks(self.now))

    def _check(self, step: Step, outcome: Outcome) -> None:
        try:
            step.rule.check(outcome, *step.arguments)
        except (AssertionError, KeyError) as error:
            line = traceback.extract_tb(error.__traceback__)[-1].line
            self._note([(f"after `{step.rule.template}`: {line}", repr(error))])

    def _note(self, findings: Iterable[tuple[str, str]]) -> None:
        self.findings += [Finding(kind, text, tuple(self.steps)) for kind, text in findings]

    def _expand(self, line: str) -> list[str]:
        for word, value in self._words.items():
            line = line.replace(word, value)
        return shlex.split(line)

    async def _read(self) -> Read:
        return await Read.take(self.api, self.folder / "exports")


@contextlib.asynccontextmanager
async def walking(folder: Path, setup: Setup) -> AsyncIterator[Walk]:
    """Start a lab whose VM `web` has a client. `folder` gets its exports and other files."""
    (folder / "share").mkdir(parents=True)
    lab = hvlab.Lab(topology=setup.topology, personality=setup.personality, check=setup.check)
    async with lab:
        if Personality(setup.personality).supports(Feature.COMPUTE_RESILIENCY):
            await lab.run("cluster", "set", *AT_ONCE.split())
        async with lab.clients("web"):
            walk = Walk(lab, folder)
            await walk.begin()
            try:
                yield walk
            except Exception as error:
                error.add_note("\n".join([f"The steps so far, with {setup}:", *walk.steps]))
                raise
            if walk.health is Health.NO_COORDINATOR:  # the clients and the checker need one to end
                await lab.heal_all()

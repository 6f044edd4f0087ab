"""Generates the schedule of a run on the guide's cluster, from its seed alone.

A schedule is a series of episodes, and each ends with `recover`. Most have one failure or none:
where everything fails at once, every disruption has an excuse, and only safety can be judged.
"""

import itertools
import math
import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from random import Random

from lab.verify.chaos.live_actions import (
    FAILURES,
    FILL_LINK,
    LINUX_VMS,
    MIGRATE,
    OPERATIONS,
    SHUTDOWNS,
    SLOWDOWNS,
    VMS,
    LiveAction,
    Need,
)
from lab.verify.scenarios.judged.schedule import Schedule, join_episodes, new_schedule
from lab.verify.scenarios.live.lab import WITNESS, topology_for, witness_kind
from lab.verify.scenarios.live_commands import LAB_FOLDER
from lab.verify.scenarios.script import Script
from protocol.names import QuorumMode

EPISODE_S = 12.0
FAILURE_LENGTHS_S = ((0.2, 1.5), (1.5, 4.0), (4.0, 12.0), (4.0, 12.0))
"""Too short to be detected, about one lease, and long enough for a failover."""

OPERATION_INTERVAL_S = (0.5, 4.0)
ARMING_S = 0.5
FAILURE_COUNTS = (0, 0, 0, 1, 1, 1, 1, 1, 2, 3)
SHUTDOWN_FRACTION = 0.15
FORCED_QUORUM_FRACTION = 0.03

CLUSTERS = (
    (2, QuorumMode.NODE_AND_DISK),
    (2, QuorumMode.NODE_AND_SHARE),
    (3, QuorumMode.NODE_MAJORITY),
    (3, QuorumMode.NODE_MAJORITY),
    (4, QuorumMode.NODE_AND_DISK),
    (4, QuorumMode.NODE_AND_SHARE),
)
RATES = ("30Mbit/s", "100Mbit/s", "100Mbit/s", "1Gbit/s")
PERSONALITIES = ("2008r2", "2012r2", "2022")
STANDBY_FRACTION = 0.5
CLASSES_FRACTION = 0.3

CHOICE = re.compile(r"\(([^()]+)\)")
PLACEHOLDER = re.compile(r"\b(NODE|PEER|VM|VOLUME|OTHER_VOLUME|NETWORK|NEW|QUORUM)\b")

TimedCommand = tuple[float, str]


def generate_schedule(
    seed: int, duration_s: float, installed: Collection[Need], *, is_linux: bool = False
) -> Schedule:
    """`installed` says whether this machine can run standbys, PowerShell and post-copy."""
    random = Random(f"{seed}/episodes")
    nodes, mode = random.choice(CLUSTERS)
    has_standby = random.random() < STANDBY_FRACTION and Need.STANDBY in installed
    links = random.choice(RATES)
    if is_linux:
        links = f"{RATES[-1]} guest linux"
    elif random.random() < CLASSES_FRACTION:
        links = f"{RATES[0]} classes on"  # priorities matter only on a link that is full for long
    settings = (
        f"links {links} personality {random.choice(PERSONALITIES)} "
        f"coordinators {3 if has_standby else 1} seed {seed}"
    )
    schedule = new_schedule(nodes, mode, volumes=2, extra_settings=settings)
    script = schedule.script()
    lab_has = {
        Need.WITNESS_DISK: mode is QuorumMode.NODE_AND_DISK,
        Need.WITNESS_SHARE: mode is QuorumMode.NODE_AND_SHARE,
        Need.STANDBY: has_standby,
        Need.POWERSHELL: Need.POWERSHELL in installed,
        Need.POST_COPY: Need.POST_COPY in installed,
        Need.THREE_NODES: nodes > 2,
        Need.SMALL_GUESTS: not is_linux,
    }
    missing = {need for need, is_met in lab_has.items() if not is_met}
    vms = LINUX_VMS if is_linux else VMS
    episodes = Episodes(random, script, vms, missing, min(EPISODE_S, duration_s))
    count = math.ceil(duration_s / (EPISODE_S / 2))  # more than the time has room for
    return with_episodes(
        schedule, _set_up(vms, script.nodes), (episodes.draw() for _ in range(count))
    )


def with_episodes(
    schedule: Schedule, set_up: Iterable[str], episodes: Iterable[Iterable[TimedCommand]]
) -> Schedule:
    parts = [[f"0 {command}" for command in set_up]]
    for episode in episodes:
        commands = sorted(episode, key=lambda timed: timed[0])
        parts.append([f"{at_s:.3f} {command}" for at_s, command in commands])
    return schedule.with_lines(join_episodes(parts))


def _set_up(vms: Mapping[str, str], nodes: Sequence[str]) -> Iterator[str]:
    for (vm, options), node in zip(vms.items(), itertools.cycle(nodes)):
        checkpoint = f" && checkpoint create {vm}" if "--dynamic-disks" in options else ""
        yield f"run vm create {vm} --node {node} {options}{checkpoint}"


class Episodes:
    """Draws the episodes of one lab. `vms` has the options of each VM."""

    def __init__(
        self,
        random: Random,
        script: Script,
        vms: Mapping[str, str],
        missing: Collection[Need] = (),
        length_s: float = EPISODE_S,
    ) -> None:
        self._random = random
        self._script = script
        self._vms = list(vms)
        self._networks = list(topology_for(script).networks)
        self._missing = missing
        self._length_s = length_s
        self._numbers = itertools.count(1)
        self._on_first_volume = {vm for vm, options in vms.items() if "Volume1" in options}

    def draw(self) -> Iterator[TimedCommand]:
        """Yield the commands of one episode, with times from its start."""
        random = self._random
        if random.random() < FORCED_QUORUM_FRACTION and Need.THREE_NODES not in self._missing:
            yield from self._force_quorum()
            return
        failures = random.choice(FAILURE_COUNTS)
        # Slowdowns last until `recover`, which first lets the operations end.
        for _ in range(random.randint(0, 1) if failures else random.randint(1, 2)):
            yield from self._inject(self._choose(SLOWDOWNS), at_s=0.0)
        for _ in range(failures):
            at_s = random.uniform(0.1, 0.5) * self._length_s
            if random.random() < SHUTDOWN_FRACTION:
                yield at_s, self._fill(self._choose(SHUTDOWNS).template)
            else:
                action = self._choose(FAILURES)
                lasts_s = action.lasts_s or random.uniform(*random.choice(FAILURE_LENGTHS_S))
                yield from self._inject(action, at_s, lasts_s)
        at_s = ARMING_S
        yield at_s, self._fill(FILL_LINK if self._script.has_classes else MIGRATE)
        while (at_s := at_s + random.uniform(*OPERATION_INTERVAL_S)) < self._length_s:
            yield at_s, self._fill(self._choose(OPERATIONS).template)

    def draw_alone(self, action: LiveAction) -> Iterator[TimedCommand]:
        """Yield an episode of just this fault or operation."""
        lasts_s = self._random.uniform(*self._random.choice(FAILURE_LENGTHS_S))
        if action.template.startswith("run "):
            yield 0.0, self._fill(action.template)
            yield action.lasts_s or 0.0, "sync"  # `recover` follows the last line
        else:
            yield from self._inject(action, 0.0, action.lasts_s or lasts_s)

    def _inject(
        self, action: LiveAction, at_s: float, lasts_s: float | None = None
    ) -> Iterator[TimedCommand]:
        fault, operation = self._fill(f"fault {action.template};{action.hits}").split(";")
        yield at_s, fault
        if operation:
            yield at_s + ARMING_S, operation
        if lasts_s is not None:
            waits_s = self._length_s / 3 if operation else 0.0
            yield at_s + waits_s + lasts_s, f"heal {fault}"

    def _force_quorum(self) -> Iterator[TimedCommand]:
        survivor, *lost = self._random.sample(self._script.nodes, len(self._script.nodes))
        for node in lost:
            yield ARMING_S, f"fault kill {node}"
        yield EPISODE_S / 2, f"run quorum force {survivor} --confirm 'no other node runs'"
        for node in lost:
            yield EPISODE_S + self._random.uniform(*OPERATION_INTERVAL_S), f"heal fault kill {node}"

    def _choose(self, actions: Sequence[LiveAction]) -> LiveAction:
        possible = [action for action in actions if action.need not in self._missing]
        return self._random.choices(possible, [action.weight for action in possible])[0]

    def _fill(self, template: str) -> str:
        random = self._random
        node, peer = random.sample(self._script.nodes, 2)
        vm = random.choice(self._vms)
        if "OTHER_VOLUME" in template:
            self._on_first_volume ^= {vm}
        witnesses = {
            "": "",
            "disk": " --witness 'Cluster Disk 2'",
            "share": f" --witness {LAB_FOLDER}/witness/{WITNESS}",
        }
        values = {
            "NODE": node,
            "PEER": peer,
            "VM": vm,
            "OTHER_VOLUME": "Volume1" if vm in self._on_first_volume else "Volume2",
            "VOLUME": random.choice(self._script.volumes),
            "NETWORK": random.choice(self._networks),
            "NEW": f"new{next(self._numbers)}",
            "QUORUM": self._script.settings["mode"] + witnesses[witness_kind(self._script)],
        }
        chosen = CHOICE.sub(lambda match: random.choice(match[1].split("|")), template)
        return PLACEHOLDER.sub(lambda match: values[match[0]], chosen)

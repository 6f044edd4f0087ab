"""Execution of whole scripts: first in simulation, then optionally on a live lab."""

import itertools
import secrets
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

from cli.errors import BadWords, Inconclusive, ShellError
from lab.cluster import running
from lab.deploy.form_cluster import keep_logs
from lab.errors import LabError, UnknownFabric
from lab.fabric.layout import COMPOSE, Fabric
from lab.fabric.registry import FABRICS
from lab.home import Home
from lab.scenarios.expectations import Judged, Verdict, judge
from lab.scenarios.history import History
from lab.scenarios.live.lab import topology_for, why_not, why_not_in_containers
from lab.scenarios.live.runner import LiveStory, Look
from lab.scenarios.live.triggers import Missed
from lab.scenarios.played import Played
from lab.scenarios.script import Line, Mistake, Script, parse
from lab.scenarios.script_checks import mistake
from lab.scenarios.simulated.runner import WELL, Story
from lab.scenarios.standing import Standing
from lab.simulation.cluster import Watched, unwatched
from lab.simulation.invariants.votes import Violation

SIMULATED = "simulated"
TRIES = 3
"""On a busy host a migration may finish before its step is observed; the run is then retried."""

NAME_BYTES = 2
ENDS_WELL = "it ends well"
"""The implicit expectation of every scenario. The text appears in `hvlab play --json`."""

Note = Callable[[str], None]


class Otherwise(LabError):
    """The live lab did not reach the state that the simulated one did."""

    code = "otherwise"


TOO_BUSY = (Missed, Inconclusive)


@dataclass(frozen=True, slots=True)
class Told:
    """A script and its simulated run, which is the reference for a live run."""

    path: Path
    played: Played
    standings: Mapping[int, Standing]
    done: tuple[Line, ...]
    """The lines in the order in which they ran."""

    seed: int

    @property
    def script(self) -> Script:
        return self.played.script


def file_of(path: Path) -> Path:
    return path / "script" if path.is_dir() else path


def read(path: Path) -> Script:
    """Load and validate a script, given its file or its folder.

    The usage error for an invalid script names the file and line.
    """
    file = file_of(path)
    try:
        text = file.read_text(encoding="utf-8")
    except (OSError, UnicodeDecodeError) as exc:
        reason = exc.strerror if isinstance(exc, OSError) else "it is not UTF-8 text"
        raise LabError(f"cannot read the script {file}: {reason}") from exc
    try:
        script = parse(text)
        if wrong := mistake(script):
            raise wrong
    except Mistake as exc:
        raise BadWords(f"{file}, line {exc.line}: {exc}") from exc
    return script


def simulated(path: Path, seed: int | None = None, watched: Watched = unwatched) -> Told:
    """Run a script in simulation. `watched` is called with the cluster before the run starts.

    Raises a usage error if the script is invalid.
    """
    script, began_s = read(path), time.monotonic()
    story, history = Story(script, seed), None
    judged: tuple[Judged, ...]
    watched(story.cluster)
    try:
        log = story.play()
    except Violation as exc:
        log = "\n".join([*story.log, f"invariant violated: {exc}", ""])
        judged = (Judged(ENDS_WELL, Verdict.FAIL, str(exc)),)
    else:
        history = story.history()
        ended = log.splitlines()[-1][9:]
        well = Judged(ENDS_WELL, Verdict.PASS if ended == WELL else Verdict.FAIL, ended)
        vain = [Judged(words, Verdict.INCONCLUSIVE, why) for words, why in story.in_vain()]
        judged = (well, *vain, *judge_all(script, history))
    seconds = time.monotonic() - began_s
    played = Played(str(path), script, SIMULATED, judged, history, log, seconds)
    return Told(path, played, story.standings, tuple(story.done), story.seed)


def judge_all(script: Script, history: History) -> tuple[Judged, ...]:
    sight = history.sight()
    return tuple(judge(expectation, sight) for expectation in script.expected)


def refuse_what_no_lab_can(told: Told, fabric: Fabric) -> None:
    """Raise a usage error, with file and line, if the script cannot run on this live fabric."""
    if reason := why_not(told.script) or _disorder(told):
        who, other = "live lab", SIMULATED
    elif fabric.name == COMPOSE and (reason := why_not_in_containers(told.script)):
        who, other = "container lab", "netns"
    else:
        return
    raise BadWords(
        f"{file_of(told.path)}, line {reason.line}: this script cannot run on a {who}: {reason}; "
        f"use --fabric {other}"
    )


def _disorder(told: Told) -> Mistake | None:
    """Find a line that ran out of order in simulation. A live lab runs lines in file order."""
    in_order = [line for line in told.done if not line.repeats]
    for before, after in itertools.pairwise(in_order):
        if after.number < before.number:
            why = (
                f"it is triggered after line {before.number}: write the lines in the order in "
                "which they run"
            )
            return Mistake(after.number, why)
    return None


async def on_processes(
    told: Told,
    home: Home,
    fabric: Fabric,
    *,
    note: Note = lambda _words: None,
    looks: Mapping[str, Look] | None = None,
    name: str = "",
) -> History:
    """Run a script on a live lab, which must pass through the same states as the simulated one.

    `note` receives progress messages and the path of the logs after a failure. Raises Diverged if
    the states differ, and Inconclusive if every try misses a trigger.
    """
    for _ in range(TRIES):
        try:
            return await _once(told, home, fabric, note, looks, name)
        except Missed as exc:
            missed = exc
            note(f"retrying: {exc}")
    raise Inconclusive(f"the host is too busy to run this scenario: {missed}")


def new_name() -> str:
    """Return a random name for the lab of one script."""
    return f"play-{secrets.token_hex(NAME_BYTES)}"


async def judged_on(told: Told, home: Home, fabric: Fabric, note: Note, name: str = "") -> Played:
    """Run a script on a live lab and check its expectations.

    If the simulated run failed an implicit expectation, return that result without starting a lab.
    Pass `name` to choose the lab's name in advance.
    """
    if any(one.is_off for one in told.played.judged if one.words not in told.script.demands):
        return told.played
    script, began_s, log = told.script, time.monotonic(), list[str]()

    def seen(words: str) -> None:
        log.append(f"{time.monotonic() - began_s:8.3f} # {words}")
        note(log[-1])

    history = None
    judged: tuple[Judged, ...]
    try:
        history = await on_processes(told, home, fabric, note=seen, name=name)
    except Inconclusive as exc:
        judged = (Judged(ENDS_WELL, Verdict.INCONCLUSIVE, str(exc)),)
    except Otherwise as exc:
        judged = (Judged(ENDS_WELL, Verdict.FAIL, str(exc)),)
    else:
        as_simulated = Judged(ENDS_WELL, Verdict.PASS, "same as in simulation")
        judged = (as_simulated, *judge_all(script, history))
    text, seconds = "\n".join([*log, ""]), time.monotonic() - began_s
    return Played(told.played.name, script, fabric.name, judged, history, text, seconds)


async def _once(
    told: Told,
    home: Home,
    fabric: Fabric,
    note: Note,
    looks: Mapping[str, Look] | None,
    name: str,
) -> History:
    script = told.script
    topology = topology_for(script, name or new_name())
    async with running(topology, home, fabric=fabric, spares=script.spares) as cluster:
        try:
            story = LiveStory(script, told.standings, told.done, told.seed, cluster, note)
            return await story.play(looks)
        except Exception as exc:
            keep_logs(cluster.lab, home)
            note(f"logs: {home.failed_logs(topology.name)}")
            if isinstance(exc, LabError | ShellError) and not isinstance(exc, TOO_BUSY):
                raise Otherwise(str(exc)) from exc
            raise


def fabric_of(name: str) -> Fabric | None:
    """Return the fabric with this name, or None for the simulation."""
    if name == SIMULATED:
        return None
    if name not in FABRICS:
        known = ", ".join((SIMULATED, *FABRICS))
        raise UnknownFabric(f"unknown fabric {name!r}: choose one of {known}")
    return FABRICS[name]()

"""Scripts played whole on one fabric: first in simulated time, then, if asked, on a real lab."""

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
"""A migration on a busy machine may be over before anybody sees its steps: then once more."""

NAME_BYTES = 2
ENDS_WELL = "it ends well"
"""What is expected of every scenario, and need not be said."""

Note = Callable[[str], None]


class Otherwise(LabError):
    """The real lab did not come to stand as the simulated one; the sentence says how not."""


TOO_BUSY = (Missed, Inconclusive)


@dataclass(frozen=True, slots=True)
class Told:
    """A script, and how the simulation played it."""

    path: Path
    played: Played
    standings: Mapping[int, Standing]
    done: tuple[Line, ...]
    """Its lines as they came."""

    seed: int
    """Where chance began."""

    @property
    def script(self) -> Script:
        return self.played.script


def file_of(path: Path) -> Path:
    return path / "script" if path.is_dir() else path


def read(path: Path) -> Script:
    """The script of that name, or in that folder. BadWords names file and line of what is off."""
    file = file_of(path)
    try:
        text = file.read_text(encoding="utf-8")
    except (OSError, UnicodeDecodeError) as exc:
        reason = exc.strerror if isinstance(exc, OSError) else "it is not text in UTF-8"
        raise LabError(f"cannot read the script {file}: {reason}") from exc
    try:
        script = parse(text)
        if wrong := mistake(script):
            raise wrong
    except Mistake as exc:
        raise BadWords(f"{file}, line {exc.line}: {exc}") from exc
    return script


def simulated(path: Path, seed: int | None = None, watched: Watched = unwatched) -> Told:
    """Play it in simulated time; `watched` is given its cluster before. BadWords names file and
    line of what cannot be played.
    """
    script, began_s = read(path), time.monotonic()
    story, history = Story(script, seed), None
    judged: tuple[Judged, ...]
    watched(story.cluster)
    try:
        log = story.play()
    except Violation as exc:
        log = "\n".join([*story.log, f"broken: {exc}", ""])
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
    """BadWords names file and line of what only the simulation can do, or other fabrics."""
    if reason := why_not(told.script) or _disorder(told):
        who, other = "real lab", SIMULATED
    elif fabric.name == COMPOSE and (reason := why_not_in_containers(told.script)):
        who, other = "lab of containers", "netns"
    else:
        return
    raise BadWords(
        f"{file_of(told.path)}, line {reason.line}: no {who} can play this script: {reason};"
        f" play it on {other}"
    )


def _disorder(told: Told) -> Mistake | None:
    """There a line waits for the one before it."""
    in_order = [line for line in told.done if not line.repeats]
    for before, after in itertools.pairwise(in_order):
        if after.number < before.number:
            why = f"its moment comes after that of line {before.number}: write them in their order"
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
    """What became of a real lab, which ends as the simulated one does. LabError says what came
    otherwise; `note` is told where the logs are, too.
    """
    for _ in range(TRIES):
        try:
            return await _once(told, home, fabric, note, looks, name)
        except Missed as exc:
            missed = exc
            note(f"once more: {exc}")
    raise Inconclusive(f"the machine is too busy to tell this story: {missed}")


def new_name() -> str:
    """Of a lab for one script."""
    return f"play-{secrets.token_hex(NAME_BYTES)}"


async def judged_on(told: Told, home: Home, fabric: Fabric, note: Note, name: str = "") -> Played:
    """The same script on a real lab, and what came of what is expected of it. What does not even
    end in simulated time is not played again. `name`: of the lab, if it is to be known before.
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
        as_simulated = Judged(ENDS_WELL, Verdict.PASS, "as in simulated time")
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
    """None is simulated time."""
    if name == SIMULATED:
        return None
    if name not in FABRICS:
        known = ", ".join((SIMULATED, *FABRICS))
        raise UnknownFabric(f"there is no fabric {name!r}: choose one of {known}")
    return FABRICS[name]()

"""Execution of whole scripts: first in simulation, then optionally on a live lab."""

import itertools
import secrets
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from cli.errors import CliError, Inconclusive, UsageError
from lab.cluster import running_cluster
from lab.containers.remote import run_on_fabric
from lab.deploy.fabrics import FABRICS
from lab.deploy.form_cluster import keep_logs
from lab.errors import LabError, UnknownFabric
from lab.faults.condition import apply_faults
from lab.home import Home
from lab.incidents import library
from lab.net.fabric.layout import COMPOSE, Fabric
from lab.scenarios.expectations import ExpectationResult, check_expectation
from lab.scenarios.history import History
from lab.scenarios.lab_state import LabState
from lab.scenarios.live.lab import check_container_support, check_live_support, topology_for
from lab.scenarios.live.runner import Checkpoint, LiveScenarioRunner
from lab.scenarios.live.speed import faster_expectation
from lab.scenarios.live.triggers import TriggerMissed
from lab.scenarios.metrics import FINAL_STATE, find_open_outages, guest_evidence, summarize
from lab.scenarios.results import ScenarioResult
from lab.scenarios.script import Line, Script, ScriptError, parse
from lab.scenarios.script_checks import find_error
from lab.scenarios.simulated.runner import HEALTHY, SETTLED, SimScenarioRunner
from lab.simulation.cluster import ClusterHook, no_hook
from lab.simulation.invariants.votes import Violation
from lab.simulation.topology.model import name_list
from lab.topology.topology import Topology
from protocol.io.text_file import read_text_file

SCRIPT_BYTES_MAX = 4 * 2**20
SIMULATED = "simulated"
MAX_TRIES = 3
"""On a busy host a migration may finish before its step is observed; the run is then retried."""

NAME_BYTES = 2
IMPLICIT_EXPECTATION = "it ends well"
"""The implicit expectation of every scenario. The text appears in `hvlab play --json`."""

Progress = Callable[[str], None]


class Diverged(LabError):
    """The live lab did not reach the state that the simulated one did."""

    code = "otherwise"


INCONCLUSIVE_ERRORS = (TriggerMissed, Inconclusive)


@dataclass(frozen=True, slots=True)
class SimulatedRun:
    """A script and its simulated run, which is the reference for a live run."""

    path: Path
    result: ScenarioResult
    states: Mapping[int, LabState]
    executed: tuple[Line, ...]
    """The lines in the order in which they ran."""

    seed: int

    @property
    def script(self) -> Script:
        return self.result.script


def script_file(path: Path) -> Path:
    path = library.resolve(path)
    return path / "script" if path.is_dir() else path


def read_script(path: Path) -> str:
    """Return the text of a script, given its file or its folder."""
    file = script_file(path)
    try:
        return read_text_file(file, SCRIPT_BYTES_MAX)
    except OSError as exc:
        raise LabError(f"cannot read the script {file}: {exc.strerror}") from exc


def load_script(path: Path) -> Script:
    """Load and validate a script, given its file or its folder.

    The usage error for an invalid script names the file and line.
    """
    file, text = script_file(path), read_script(path)
    try:
        script = parse(text, file.parent)
        if error := find_error(script):
            raise error
    except ScriptError as exc:
        raise UsageError(f"{file}, line {exc.line}: {exc}") from exc
    if not (script.lines or script.expectations or script.setting_lines):
        raise UsageError(f"{file}: the scenario is empty: add a command such as '1 kill node1'")
    return script


def refuse_live_lines(script: Script, path: Path) -> None:
    if script.first_live_line is not None:
        raise UsageError(
            f"{script_file(path)}, line {script.first_live_line}: this line needs a lab of "
            "processes: use --fabric loopback, netns or compose"
        )


def run_simulated(
    path: Path, seed: int | None = None, watched: ClusterHook = no_hook
) -> SimulatedRun:
    """Run a script in simulation. `watched` is called with the cluster before the run starts.

    Raises a usage error if the script is invalid.
    """
    script = load_script(path)
    refuse_live_lines(script, path)
    runner = SimScenarioRunner(script, seed)
    watched(runner.cluster)
    result = play(runner, str(path))
    return SimulatedRun(path, result, runner.states, tuple(runner.executed), runner.seed)


def play(runner: SimScenarioRunner, name: str) -> ScenarioResult:
    """Run the runner's script and check its expectations."""
    script, history, began_s = runner.script, None, time.monotonic()
    results: tuple[ExpectationResult, ...]
    try:
        log = runner.run()
    except Violation as exc:
        log = "\n".join([*runner.log, f"invariant violated: {exc}", ""])
        results = (ExpectationResult.failed(IMPLICIT_EXPECTATION, str(exc)),)
    else:
        history = runner.history()
        last_line = log.splitlines()[-1].split(maxsplit=1)[1]
        if last_line in (HEALTHY, SETTLED):
            final_state = ended_well(history, last_line)
        else:
            final_state = ExpectationResult.failed(IMPLICIT_EXPECTATION, last_line)
        ineffective = [
            ExpectationResult.not_checked(text, reason)
            for text, reason in runner.ineffective_commands()
        ]
        results = (final_state, *ineffective, *check_expectations(script, history))
    seconds = time.monotonic() - began_s
    return ScenarioResult(name, script, SIMULATED, results, history, log, seconds)


def ended_well(history: History, observed: str) -> ExpectationResult:
    """Return the result of a run that reached its final state, with no VM seen to run twice."""
    seen = [each for each in guest_evidence(history).values() if not each.reason]
    if still_down := find_open_outages(history):
        observed += f"; still down: {name_list(still_down)}"
    if history.unobserved:
        observed += f"; not checked throughout: {name_list(history.unobserved)}"
    elif not seen:
        observed += "; no VM ran"
    return ExpectationResult(IMPLICIT_EXPECTATION, [FINAL_STATE, *seen], observed)


def check_expectations(
    script: Script, history: History, speed: int = 1
) -> tuple[ExpectationResult, ...]:
    if not script.expectations:
        return ()
    observation = summarize(history)
    expectations = (faster_expectation(expectation, speed) for expectation in script.expectations)
    return tuple(check_expectation(expectation, observation) for expectation in expectations)


def require_live_support(reference: SimulatedRun, fabric: Fabric) -> None:
    """Raise a usage error, with file and line, if the script cannot run on this live fabric."""
    if reason := check_live_support(reference.script) or _find_out_of_order(reference):
        lab_kind, alternative = "live lab", SIMULATED
    elif fabric.name == COMPOSE and (reason := check_container_support(reference.script)):
        lab_kind, alternative = "container lab", "netns"
    else:
        return
    raise UsageError(
        f"{script_file(reference.path)}, line {reason.line}: this script cannot run on a "
        f"{lab_kind}: {reason}; use --fabric {alternative}"
    )


def _find_out_of_order(reference: SimulatedRun) -> ScriptError | None:
    """Find a line that ran out of order in simulation. A live lab runs lines in file order."""
    in_order = [line for line in reference.executed if not line.repeats]
    for before, after in itertools.pairwise(in_order):
        if after.number < before.number:
            reason = (
                f"it is triggered after line {before.number}: write the lines in the order in "
                "which they run"
            )
            return ScriptError(after.number, reason)
    return None


async def run_live(
    reference: SimulatedRun,
    home: Home,
    fabric: Fabric,
    *,
    note: Progress = lambda _text: None,
    checkpoints: Mapping[str, Checkpoint] | None = None,
    name: str = "",
) -> History:
    """Run a script on a live lab, which must pass through the same states as the simulated one.

    `note` receives progress messages and the path of the logs after a failure. Raises Diverged if
    the states differ, and Inconclusive if every try misses a trigger.
    """
    for _ in range(MAX_TRIES):
        topology = topology_for(reference.script, name or new_lab_name())
        work = partial(_run_live_once, reference, topology, fabric, checkpoints)
        try:
            return await run_on_fabric(work, topology, fabric, home, note)
        except TriggerMissed as exc:
            missed = exc
            note(f"retrying: {exc}")
    raise Inconclusive(f"the host is too busy to run this scenario: {missed}")


def new_lab_name() -> str:
    """Return a random name for the lab of one script."""
    return f"play-{secrets.token_hex(NAME_BYTES)}"


async def run_and_check_live(
    reference: SimulatedRun, home: Home, fabric: Fabric, note: Progress, name: str = ""
) -> ScenarioResult:
    """Run a script on a live lab and check its expectations.

    If the simulated run failed an implicit expectation, return that result without starting a lab.
    Pass `name` to choose the lab's name in advance.
    """
    if any(
        expectation.is_unmet
        for expectation in reference.result.expectations
        if expectation.text not in reference.script.expectation_texts
    ):
        return reference.result
    script, began_s, log = reference.script, time.monotonic(), list[str]()

    def seen(text: str) -> None:
        log.append(f"{time.monotonic() - began_s:8.3f} # {text}")
        note(log[-1])

    history = None
    results: tuple[ExpectationResult, ...]
    try:
        history = await run_live(reference, home, fabric, note=seen, name=name)
    except Inconclusive as exc:
        results = (ExpectationResult.not_checked(IMPLICIT_EXPECTATION, str(exc)),)
    except Diverged as exc:
        results = (ExpectationResult.failed(IMPLICIT_EXPECTATION, str(exc)),)
    else:
        as_simulated = ended_well(history, "same as in simulation")
        results = (as_simulated, *check_expectations(script, history, script.speed))
    text, seconds = "\n".join([*log, ""]), time.monotonic() - began_s
    return ScenarioResult(
        reference.result.name, script, fabric.name, results, history, text, seconds
    )


async def _run_live_once(
    reference: SimulatedRun,
    topology: Topology,
    fabric: Fabric,
    checkpoints: Mapping[str, Checkpoint] | None,
    home: Home,
    note: Progress,
) -> History:
    script = reference.script
    lab = running_cluster(
        topology, home, fabric=fabric, spares=script.spares, has_vms=script.topology is not None
    )
    async with lab as cluster:
        try:
            await apply_faults(cluster.lab, topology)
            runner = LiveScenarioRunner(
                script, reference.states, reference.executed, reference.seed, cluster, note
            )
            if script.topology is not None and reference.result.history is not None:
                runner.timeout_s += reference.result.history.duration_s / script.speed
            return await runner.run(checkpoints)
        except Exception as exc:
            keep_logs(cluster.lab, home)
            note(f"logs: {home.failed_logs(topology.name)}")
            if isinstance(exc, LabError | CliError) and not isinstance(exc, INCONCLUSIVE_ERRORS):
                raise Diverged(str(exc)) from exc
            raise


def find_fabric(name: str) -> Fabric | None:
    """Return the fabric with this name, or None for the simulation."""
    if name == SIMULATED:
        return None
    if name not in FABRICS:
        known = ", ".join((SIMULATED, *FABRICS))
        raise UnknownFabric(f"unknown fabric {name!r}: choose one of {known}")
    return FABRICS[name]()

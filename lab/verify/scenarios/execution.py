"""Execution of whole scripts: first in simulation, then optionally on a live lab."""

import itertools
import secrets
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from functools import partial
from pathlib import Path

from cli.errors import Inconclusive, UsageError
from lab.common.errors import LabError, UnknownFabric
from lab.deploy.fabrics import FABRICS
from lab.incidents import library
from lab.net.fabric.layout import COMPOSE, Fabric
from lab.process.home import Home
from lab.verify.scenarios.expectations import ExpectationResult, check_expectation
from lab.verify.scenarios.history import History
from lab.verify.scenarios.judged.following import Checkpoint, FollowingPlan
from lab.verify.scenarios.judged.live_runs import LiveEnvironment, run_plan
from lab.verify.scenarios.judged.result import ACTIVITY, ChaosResult
from lab.verify.scenarios.live.lab import check_container_support, check_live_support, topology_for
from lab.verify.scenarios.live.speed import faster_expectation
from lab.verify.scenarios.live.triggers import TriggerMissed
from lab.verify.scenarios.metrics import FINAL_STATE, find_open_outages, guest_evidence, summarize
from lab.verify.scenarios.results import ScenarioResult, SimulatedRun
from lab.verify.scenarios.script import Script, ScriptError, parse
from lab.verify.scenarios.script_checks import find_error
from lab.verify.scenarios.simulated.preparation import prepare
from lab.verify.scenarios.simulated.runner import HEALTHY, SETTLED, SimScenarioRunner
from lab.verify.simulation.cluster import ClusterHook, no_hook
from lab.verify.simulation.topology.model import name_list
from lab.verify.simulation.violation import Violation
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
    """The live lab did not reach the simulated state, or failed a check on the way."""

    code = "otherwise"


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


def require_simulation_support(script: Script, path: Path) -> Script:
    """Return the script as the simulation runs it, or raise a usage error with file and line."""
    try:
        return prepare(script)
    except ScriptError as error:
        remedy = "change the line, or use --fabric loopback, netns or compose"
        if other := check_live_support(script):
            remedy = f"a live lab cannot run line {other.line} ({other}), so change one of the two"
        raise UsageError(f"{script_file(path)}, line {error.line}: {error}; {remedy}") from error


def run_simulated(
    path: Path, seed: int | None = None, watched: ClusterHook = no_hook
) -> SimulatedRun:
    """Run a script in simulation. `watched` is called with the cluster before the run starts.

    Raises a usage error if the script is invalid.
    """
    script = require_simulation_support(load_script(path), path)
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
        results = (final_state, *ineffective, *_check_simulated_expectations(script, history))
    seconds = time.monotonic() - began_s
    return ScenarioResult(name, script, SIMULATED, results, history, log, seconds)


def _check_simulated_expectations(script: Script, history: History) -> Iterator[ExpectationResult]:
    restarted = {each.vm for each in history.booted_restarts}.intersection(script.linux_vms)
    results = check_expectations(script, history)
    for expectation, result in zip(script.expectations, results, strict=True):
        omission = ""
        if restarted and expectation.includes_boots:
            omission = f", without the boot of {name_list(sorted(restarted))}"
        yield replace(result, observed=result.observed + omission)


def check_live_run(script: Script, run: ChaosResult, observed: str) -> Iterator[ExpectationResult]:
    """Yield the results of a live run. `observed` describes one that has ended well."""
    # Unlike chaos, a script may have nothing to exercise.
    lacks_evidence = any(each.reason for each in run.evidence if each.subject != ACTIVITY)
    if run.failure:
        yield ExpectationResult.failed(IMPLICIT_EXPECTATION, run.failure)
    elif run.inconclusive_reason or lacks_evidence or run.history is None:
        yield ExpectationResult.not_checked(IMPLICIT_EXPECTATION, run.doubt)
    else:
        yield ended_well(run.history, observed)
    for command, reason in run.ineffective:
        yield ExpectationResult.not_checked(command, reason)
    if run.history is not None:
        yield from check_expectations(script, run.history, script.speed)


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


def find_reference(
    path: Path, fabric: Fabric, seed: int | None, note: Progress
) -> SimulatedRun | None:
    """Return the simulated run for a live lab to follow, or None if it must go by the clock."""
    script = load_script(path)
    if script.first_live_line is None:
        reference = run_simulated(path, seed)
        require_live_support(reference, fabric)
        return reference
    try:
        if fabric.name == COMPOSE and (error := check_container_support(script)):
            raise error
        return _simulate_exactly(path, prepare(script), seed)
    except ScriptError as reason:
        note(f"{path} runs by the clock, because of line {reason.line}: {reason}")
        return None


def _simulate_exactly(path: Path, script: Script, seed: int | None) -> SimulatedRun:
    """Raises ScriptError if a live lab that followed the simulation would run another script."""
    for line in script.lines:
        if line.translation is not None and not line.translation.is_exact:
            raise ScriptError(line.number, "its effect may differ from the simulated one")
    if error := check_live_support(script):
        raise error
    reference = run_simulated(path, seed)
    if error := _find_out_of_order(reference):
        raise error
    # Its times may have been chosen for the shorter leases of a live lab.
    for result in reference.result.expectations:
        if result.is_unmet:
            lines = (each.line for each in script.expectations if each.text == result.text)
            reason = f"the simulation does not pass ({result.text}: {result.observed})"
            raise ScriptError(next(lines, script.lines[-1].number), reason)
    return reference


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
    position = {(line.number, line.text): at for at, line in enumerate(reference.script.lines)}
    for before, after in itertools.pairwise(in_order):
        if position[after.number, after.text] < position[before.number, before.text]:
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
) -> ChaosResult:
    """Run a script on a live lab, which must pass through the same states as the simulated one.

    `note` receives progress messages and the path of the logs after a failure. Raises Diverged if
    the run fails, and Inconclusive if every try misses a trigger.
    """
    env = LiveEnvironment(
        home, fabric, register=lambda _name: None, note=note, interruptible=lambda inner: inner
    )
    for _ in range(MAX_TRIES):
        topology = topology_for(reference.script, name or new_lab_name())
        plan = FollowingPlan(reference, checkpoints or {})
        try:
            result = await env.run(partial(run_plan, plan), topology)
        except TriggerMissed as exc:
            missed = exc
            note(f"retrying: {exc}")
            continue
        if result.failure:
            raise Diverged(result.failure)
        return result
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
        run = await run_live(reference, home, fabric, note=seen, name=name)
    except Inconclusive as exc:
        results = (ExpectationResult.not_checked(IMPLICIT_EXPECTATION, str(exc)),)
    except Diverged as exc:
        results = (ExpectationResult.failed(IMPLICIT_EXPECTATION, str(exc)),)
    else:
        history = run.history
        results = tuple(check_live_run(script, run, "same as in simulation"))
    text, seconds = "\n".join([*log, ""]), time.monotonic() - began_s
    return ScenarioResult(
        reference.result.name, script, fabric.name, results, history, text, seconds
    )


def find_fabric(name: str) -> Fabric | None:
    """Return the fabric with this name, or None for the simulation."""
    if name == SIMULATED:
        return None
    if name not in FABRICS:
        known = ", ".join((SIMULATED, *FABRICS))
        raise UnknownFabric(f"unknown fabric {name!r}: choose one of {known}")
    return FABRICS[name]()

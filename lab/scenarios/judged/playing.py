"""`hvlab play` of a script with live commands, which has no simulated run to follow."""

from dataclasses import replace
from pathlib import Path

from cli.errors import UsageError
from lab.net.fabric.layout import Fabric
from lab.scenarios.conditions import StepReached
from lab.scenarios.execution import (
    IMPLICIT_EXPECTATION,
    check_expectations,
    ended_well,
    load_script,
    read_script,
    refuse_live_lines,
    script_file,
)
from lab.scenarios.expectations import ExpectationResult
from lab.scenarios.judged.live_runs import LiveEnvironment, run_judged
from lab.scenarios.judged.result import ACTIVITY
from lab.scenarios.judged.schedule import Schedule, parse_schedule
from lab.scenarios.results import ScenarioResult
from lab.scenarios.triggers import Trigger


def load_schedule(path: Path, fabric: Fabric | None) -> Schedule:
    """Load a schedule from a script file. Raises a usage error if a line cannot be replayed."""
    script = load_script(path)
    if fabric is None:
        refuse_live_lines(script, path)
    for line in script.lines:
        match line.when:
            case float() | Trigger((StepReached(),)):
                continue
            case _ if script.first_live_line is not None:
                raise UsageError(
                    f"{script_file(path)}, line {line.number}: line {script.first_live_line} makes "
                    "this script run by the clock: use a time, and at=STEP for a fault at a step"
                )
            case _ if fabric is not None:
                raise UsageError(
                    f"{script_file(path)}, line {line.number}: on a live lab, chaos can replay "
                    "only timed lines and triggers on migration steps: use hvlab play"
                )
    return replace(parse_schedule(read_script(path)), folder=script_file(path).parent)


async def play_judged(path: Path, schedule: Schedule, env: LiveEnvironment) -> ScenarioResult:
    script = schedule.script()
    result = await run_judged(script.seed, schedule, env)
    # Unlike chaos, a script may have nothing to exercise.
    lacks_evidence = any(each.reason for each in result.evidence if each.subject != ACTIVITY)
    if result.failure:
        implicit = ExpectationResult.failed(IMPLICIT_EXPECTATION, result.failure)
    elif result.inconclusive_reason or lacks_evidence or result.history is None:
        implicit = ExpectationResult.not_checked(IMPLICIT_EXPECTATION, result.doubt)
    else:
        implicit = ended_well(result.history, "every disruption has a cause")
    expectations = [implicit]
    for command, reason in result.ineffective:
        expectations.append(ExpectationResult.not_checked(command, reason))
    if result.history is not None:
        expectations += check_expectations(script, result.history, script.speed)
    return ScenarioResult(
        name=str(path),
        script=script,
        fabric=env.fabric.name,
        expectations=tuple(expectations),
        history=result.history,
        log=result.schedule,
        seconds=result.duration_s,
    )

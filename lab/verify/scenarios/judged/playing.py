"""`hvlab play` of a script by the clock, which has no simulated run to follow."""

from dataclasses import replace
from functools import partial
from pathlib import Path

from cli.errors import UsageError
from lab.common.errors import LabError
from lab.net.fabric.layout import Fabric
from lab.verify.scenarios.conditions import StepReached
from lab.verify.scenarios.execution import (
    check_live_run,
    load_script,
    read_script,
    require_simulation_support,
    script_file,
)
from lab.verify.scenarios.expectations import ExpectationResult
from lab.verify.scenarios.judged.live_runs import LiveEnvironment, RunPlan, run_plan
from lab.verify.scenarios.judged.schedule import FIRED_AT, Schedule, parse_schedule
from lab.verify.scenarios.live.lab import check_live_support
from lab.verify.scenarios.results import ScenarioResult
from lab.verify.scenarios.script import Script
from lab.verify.scenarios.triggers import Trigger

TRIGGER_WAIT_S = 30.0


def load_schedule(path: Path, fabric: Fabric | None) -> Schedule:
    """Load a schedule from a script file. Raises a usage error if a line cannot be replayed."""
    script = load_script(path)
    if fabric is None:
        require_simulation_support(script, path)
    elif script.first_live_line is None:
        _refuse_triggers(script, path)
    elif reason := check_live_support(script):
        require_simulation_support(script, path)  # or the advice below would be wrong
        raise LabError(
            f"{script_file(path)}, line {reason.line}: this script cannot run on a live lab: "
            f"{reason}; use --fabric simulated"
        )
    return replace(parse_schedule(read_script(path)), folder=script_file(path).parent)


def _refuse_triggers(script: Script, path: Path) -> None:
    for line in script.lines:
        match line.when:
            case float() | Trigger((StepReached(),)):
                continue
        raise UsageError(
            f"{script_file(path)}, line {line.number}: on a live lab, chaos can replay "
            "only timed lines and triggers on migration steps: use hvlab play"
        )


async def play_judged(path: Path, schedule: Schedule, env: LiveEnvironment) -> ScenarioResult:
    script = schedule.script()
    plan = RunPlan(script.seed, schedule)
    plan.trigger_wait_s = TRIGGER_WAIT_S
    result = await env.run(partial(run_plan, plan), plan.topology())
    expectations = list(check_live_run(script, result, "every disruption has a cause"))
    for text, line in zip(schedule.lines, script.lines, strict=True):
        has_run = isinstance(line.when, float) or f"\n{text}{FIRED_AT}" in result.schedule
        if not has_run and result.history is not None:
            expectations.append(ExpectationResult.not_checked(text, "its trigger never fired"))
    return ScenarioResult(
        name=str(path),
        script=script,
        fabric=env.fabric.name,
        expectations=tuple(expectations),
        history=result.history,
        log=result.schedule,
        seconds=result.duration_s,
    )

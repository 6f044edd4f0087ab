"""`hvlab play` of a script with live commands, which has no simulated run to follow."""

from pathlib import Path

from lab.chaos.live_runs import LiveEnvironment, run_judged
from lab.chaos.schedule import Schedule
from lab.scenarios.execution import IMPLICIT_EXPECTATION, check_expectations
from lab.scenarios.expectations import ExpectationResult, Verdict
from lab.scenarios.results import ScenarioResult


async def play_judged(path: Path, schedule: Schedule, env: LiveEnvironment) -> ScenarioResult:
    script = schedule.script()
    result = await run_judged(script.seed, schedule, env)
    observed = result.failure or result.inconclusive_reason or "every disruption has a cause"
    expectations = [ExpectationResult(IMPLICIT_EXPECTATION, result.verdict, observed)]
    for command, reason in result.ineffective:
        expectations.append(ExpectationResult(command, Verdict.INCONCLUSIVE, reason))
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

"""Simulated chaos: invariants hold, schedules replay, and mutants are caught and shrunk."""

import asyncio
import contextlib
from collections.abc import Callable
from pathlib import Path

import pytest

from lab.verify.chaos import campaign
from lab.verify.chaos.summary import format_summary, summarize
from lab.verify.scenarios.aliases import OLD_VERBS
from lab.verify.scenarios.execution import run_simulated
from lab.verify.scenarios.expectations import Verdict
from lab.verify.scenarios.judged.schedule import parse_schedule
from lab.verify.scenarios.simulated.runner import SimScenarioRunner
from tests import mutants
from tests.rigs.simulated_chaos.runs import SimChaos, replay, run_seed, shrink

LASTS_S = 120.0


def moves(log: list[str]) -> list[str]:
    """Return the outcomes in a log, without the commands and the completion times."""
    return [line for line in log[:-1] if "# " not in line]


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 4))
def test_replayed_schedule_gives_the_same_outcomes(seed: int) -> None:
    chaos = SimChaos(seed, LASTS_S)
    chaos_run = chaos.run()
    again = SimScenarioRunner(parse_schedule(chaos.text).script(), is_coded=False)
    again.run()

    assert chaos_run.verdict is Verdict.PASS, chaos_run.failure
    assert moves(again.log) == moves(chaos.runner.log)
    assert chaos_run.stats.outcomes["completed"] > 5


Mutant = Callable[[], contextlib.AbstractContextManager[None]]


@pytest.mark.slow
@pytest.mark.parametrize("mutant", [mutants.let_a_worker_outlive_its_lease])
def test_mutant_failure_is_found_shrunk_and_saved_as_a_scenario(
    mutant: Mutant, tmp_path: Path
) -> None:
    with mutant():
        chaos_runs = (run_seed(seed, LASTS_S) for seed in range(60))
        chaos_run = next(chaos_run for chaos_run in chaos_runs if chaos_run.failure)
        shrunk = asyncio.run(shrink(chaos_run))
        path = campaign.save_schedule(tmp_path, chaos_run, shrunk)
        verdict = run_simulated(path).result.verdict

    assert len(shrunk.lines) < len(parse_schedule(chaos_run.schedule).lines) / 4
    assert verdict is Verdict.FAIL
    assert run_simulated(path).result.verdict is not Verdict.FAIL, "it is the mutant that fails"
    assert summarize([chaos_run])["failed_runs"][0]["seed"] == chaos_run.seed
    assert format_summary(summarize([chaos_run]))[-1].startswith("fail")


def test_scripts_use_standard_spellings_and_json_keeps_the_old_keys() -> None:
    chaos = SimChaos(0, LASTS_S)
    data = summarize([chaos.run()])
    verbs = {line.text.split()[0] for line in parse_schedule(chaos.text).script().lines}

    assert "unpause" in verbs
    assert not verbs & OLD_VERBS.keys()
    assert "unpause" in data["actions"]
    assert not data["actions"].keys() & OLD_VERBS.keys()


def test_run_in_which_nothing_happened_is_inconclusive_and_says_what_it_lacks():
    data = summarize([replay(parse_schedule("0 vm sql01 on node1\n"))])
    unchecked = [line for line in format_summary(data) if line.startswith("not checked")]

    assert data["verdict"] == "inconclusive"
    assert "no fault" in unchecked[0]
    assert "migration" in unchecked[1]

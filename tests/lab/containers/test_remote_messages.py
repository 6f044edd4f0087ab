"""What passes between the host and the console's container of a temporary lab."""

from pathlib import Path

import pytest

from cli.errors import RequestRefused, error_json
from lab.common.errors import LabError
from lab.containers.remote import run_on_fabric
from lab.containers.remote_messages import (
    PartialResult,
    Reply,
    decode_reply,
    decode_request,
    encode,
)
from lab.net.loopback.fabric import Loopback
from lab.process.home import Home
from lab.topology.topology import parse_topology
from lab.verify.scenarios.execution import Diverged, load_script, run_simulated
from lab.verify.scenarios.expectations import Verdict
from lab.verify.scenarios.judged.result import ChaosResult, compute_stats
from lab.verify.scenarios.live.triggers import TriggerMissed
from tests.rigs.storage_chaos.rounds import Outcome

SCENARIOS = Path(__file__).parents[2] / "scenarios"


def returned(value):
    return decode_reply(encode((Reply.RESULT, value)))[1]


@pytest.fixture(scope="module")
def reference():
    return run_simulated(SCENARIOS / "the-link-dies-while-handing-over-and-the-guest-runs-once")


def test_every_scenario_reaches_the_container():
    for path in SCENARIOS.glob("*/script"):
        script = load_script(path)
        assert decode_request(encode(script)) == script


def test_simulated_run_reaches_the_container(reference):
    assert decode_request(encode(reference)).states == reference.states


def test_results_reach_the_host(reference):
    history = reference.result.history
    result = ChaosResult(
        seed=1, fabric="compose", schedule="", duration_s=1.0, stats=compute_stats(history, 0.0)
    )

    assert returned(result) == result
    assert returned(history.spans) == history.spans
    assert returned(Outcome(Verdict.FAIL, {})).verdict is Verdict.FAIL


@pytest.mark.parametrize(
    "error", [Diverged("a"), TriggerMissed("b"), RequestRefused(409, "no-quorum", "c", {"d": 1})]
)
def test_error_keeps_its_class_code_and_message(error):
    assert type(returned(error)) is type(error)
    assert error_json(returned(error)) == error_json(error)


def test_host_accepts_nothing_but_results():
    with pytest.raises(LabError, match="print"):
        returned(print)


async def test_note_that_looks_like_json_is_no_result(tmp_path):
    async def work(_home, report):
        for progress in ("{lab} is slow", PartialResult('{"case": "a"}')):
            report(decode_reply(encode((Reply.NOTE, progress)))[1])

    notes = []
    results = []
    topology = parse_topology("name: one\nnetworks: {lan: {subnet: 10.0.1.0/24}}\nnodes: {a: }")

    await run_on_fabric(work, topology, Loopback(), Home(tmp_path), notes.append, results.append)

    assert notes == ["{lab} is slow"]
    assert results == [PartialResult('{"case": "a"}')]

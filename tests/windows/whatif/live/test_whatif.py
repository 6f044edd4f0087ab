"""A live lab does what `hvlab whatif` answered."""

import asyncio
import math
from pathlib import Path

from lab.deploy.cluster import ANY_PORT
from lab.process.home import Home
from lab.topology.topology import load_topology
from lab.verify.scenarios.execution import check_expectations, run_live, run_simulated
from windows.whatif.answers import TIME_MARGIN, TIME_MARGIN_S, answer_cases
from windows.whatif.cases import cases_of

OFFICE = Path(__file__).parents[4] / "docs/examples/whatif/office.yaml"


def test_failover_moves_the_same_vms_and_leaves_the_same_one_down(tmp_path, failure_logs):
    topology, home = load_topology(OFFICE), Home(tmp_path / "home")
    (answer,) = answer_cases(topology, str(OFFICE), cases_of(topology, ["fail-HV1"]))
    (tmp_path / "script").write_text(answer.script)
    simulated = run_simulated(tmp_path)
    failure_logs.append(home.failed_logs("test"))

    history = asyncio.run(run_live(simulated, home, ANY_PORT, name="test")).history

    assert (answer.stay_down, answer.moved_to) == (["sql01"], {"web01": "HV3"})
    assert history.end.running_on["web01"] == ("HV3",)
    # The script has no bound on the failover, because sql01 stays down.
    (restart,) = (each for each in history.disruptions if each.kind == "restart" and each.has_ended)
    assert restart.vm == "web01"
    assert restart.length_s < math.ceil(answer.down_s["web01"] * TIME_MARGIN + TIME_MARGIN_S)
    assert [
        expectation
        for expectation in check_expectations(simulated.script, history)
        if expectation.is_unmet
    ] == []

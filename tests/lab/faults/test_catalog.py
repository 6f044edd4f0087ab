"""The catalogue of faults and its backends agree."""

import pytest

from lab.faults.catalog import CATALOG
from lab.faults.live import LIVE_FAULTS
from lab.verify.scenarios.script import parse
from lab.verify.scenarios.script_checks import find_error
from tests.rigs.sim.matrix.rows import ROWS

SAMPLES = {"NODE": "node3", "PROGRAM": "node3", "VM": "sql01", "RATE": "1.01", "NUMBER": "0"}
SAMPLES |= {"MODE": "NodeMajority"}


def test_every_fault_has_its_own_summary() -> None:
    assert [name for name, fault in CATALOG.items() if not fault.summary.endswith(".")] == []
    assert len({fault.summary for fault in CATALOG.values()}) == len(CATALOG)


def test_matrix_rows_are_the_faults_with_a_simulation_id() -> None:
    ids = {name: fault.simulation_id for name, fault in CATALOG.items() if fault.simulation_id}

    assert set(ids) == {row.fault for row in ROWS.values()}
    assert len(set(ids.values())) == len(ids)


def test_every_fault_has_a_backend_and_every_live_fault_is_listed() -> None:
    assert set(LIVE_FAULTS) <= set(CATALOG)
    assert {name for name, fault in CATALOG.items() if not fault.is_simulated} <= set(LIVE_FAULTS)


@pytest.mark.parametrize("name", [name for name, fault in CATALOG.items() if fault.script])
def test_standard_name_is_a_script_command(name) -> None:
    hosts = iter(["node1", "node2"])
    words = [
        next(hosts) if word.startswith("HOST") else SAMPLES.get(word, word)
        for word in CATALOG[name].script.split()
    ]
    script = f"with volumes 1 mode NodeAndDiskMajority\n0 vm sql01 on node1\n5 {' '.join(words)}"
    if name == "cut-network":  # only a topology names its networks
        script = "with topology sample\n5 cut-network csv"

    assert words[0] == name
    assert find_error(parse(script)) is None

import re
from pathlib import Path

import pytest

from lab.incidents import library
from lab.verify.scenarios.conditions import EventLogged
from lab.verify.scenarios.execution import load_script, run_simulated
from lab.verify.scenarios.live.lab import check_live_support, topology_for
from lab.verify.scenarios.simulated.preparation import prepare

each_incident = pytest.mark.parametrize("name", library.names())


def test_library_has_the_built_in_incidents():
    assert len(library.names()) >= 12


@each_incident
def test_incident_meets_its_expectations_and_logs_the_events_that_its_text_names(name):
    result = run_simulated(Path(name)).result
    assert [checked for checked in result.expectations if checked.is_unmet] == []
    incident = library.read(name)
    assert tuple(incident.sections) == library.SECTIONS
    named = set(map(int, re.findall(r"\b\d{4,5}\b", incident.sections["Events"])))
    assert named <= {event["id"] for event in result.history.events}
    for expectation in result.script.expectations:
        if isinstance(expectation.condition, EventLogged):
            assert f"event {expectation.condition.pattern}: " in result.log


@each_incident
def test_incident_has_shorter_timers_on_a_live_lab(name):
    script = prepare(load_script(Path(name)))
    assert check_live_support(script) is None
    assert topology_for(script).timing.delay == script.topology.timing.delay / 5


def test_live_lab_divides_the_default_resiliency_period():
    properties = topology_for(load_script(Path("slow-failover"))).properties
    assert (properties["ResiliencyDefaultPeriod"], properties["QuorumGraceTime"]) == (48, 0)


def test_file_of_the_same_name_takes_precedence(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("slow-failover").write_text("# Mine.\n1 kill node1\n")
    assert load_script(Path("slow-failover")).description == "Mine."

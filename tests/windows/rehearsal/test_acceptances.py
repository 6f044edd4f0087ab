"""The text that a report prints accepts exactly its finding or gap."""

import shlex

import pytest

from cli.errors import UsageError
from protocol.client.gaps import Gap
from tests.support.windows.rehearsal_report import OUTAGE, UNMET, results_of
from windows.rehearsal.acceptances import Acceptances
from windows.rehearsal.encounters import Encounters
from windows.rehearsal.findings import Code
from windows.rehearsal.report import as_json
from windows.rehearsal.stubs import Stubs


def pasted(options):
    return Acceptances.parse(shlex.split(options)[1::2], Code)


def gap(name):
    return Gap(kind="missing", name=name, message="", script="a.ps1", line=1, node="")


def test_printed_options_accept_a_finding_with_those_that_are_shown_as_its_part():
    (finding,) = as_json(results_of(OUTAGE, UNMET))["findings"]

    report = as_json(results_of(OUTAGE, UNMET, acceptances=pasted(finding["accept"])))

    assert report["verdict"] == "pass"


def test_acceptance_of_another_line_accepts_nothing():
    acceptances = Acceptances({f"{OUTAGE.name}0": "moved"})

    assert as_json(results_of(OUTAGE, acceptances=acceptances))["verdict"] == "fail"


@pytest.mark.parametrize("name", ["Set-VMHost -A", "HKCU:", "CN=a", "it's $a", "a\x1b\nb ", "a@b"])
def test_printed_option_accepts_only_its_gap(name):
    encounters = Encounters(gaps={f"gap@{name}": gap(name)})
    (note,) = encounters.notes(Stubs(), Acceptances(), is_complete=True)

    acceptances = pasted(note.partition("  accept  ")[2])

    assert acceptances.open_gaps([gap(name), gap("other")]) == [gap("other")]
    assert acceptances.unused(encounters.gaps) == []


@pytest.mark.parametrize("is_complete", [True, False])
def test_unused_acceptance_is_reported_only_if_every_case_has_run(is_complete):
    acceptances = Acceptances({"hang@a.ps1:1": "gone", "OUTAGE@a.ps1:2": "still there"})
    encounters = Encounters(acceptable_names={"outage@a.ps1:2"})

    notes = "".join(encounters.notes(Stubs(), acceptances, is_complete=is_complete))

    assert ("hang@a.ps1:1" in notes) is is_complete
    assert "a.ps1:2" not in notes


@pytest.mark.parametrize("text", ["", "=why", "outage=why", "any@a:1=why", "gap@a", "gap@a= "])
def test_acceptance_needs_a_name_and_a_reason(text):
    with pytest.raises(UsageError, match="--accept"):
        Acceptances.parse([text], Code)

"""Factors keep their spelling, and what earlier releases made of them keeps working."""

import pytest

from lab.bench.experiment.identity import as_begun, start_entry
from lab.bench.experiment.labs import OWN_LAB
from tests.support.lab.experiment_design import load

DELAYS = "factors: {link_delay: [2ms, off]}"
DESIGN_IN_0_8_0 = "b78d7ca3a9ebe3773f661ec1c7e20d63c7007eb151a8a77627759d473456b7e9"


@pytest.mark.parametrize(
    ("text", "name", "level"),
    [
        (DELAYS, "link_delay=off", "off"),
        ("factors: {checksum: [yes, no]}", "checksum=no", "no"),
        ("factors: {networks: {csv: {rate: off}}}", "networks.csv.rate=off", "off"),
        ("factors: {downtime: [0.10]}", "downtime=0.10", 0.1),
        (DELAYS + "\ncases: [{name: 'delay {link_delay}'}]", "delay off", "off"),
    ],
)
def test_case_has_the_spelling_of_its_file(tmp_path, text, name, level):
    case = load(tmp_path, text).cases[-1]

    assert case.name == name
    assert list(case.levels.values()) == [level]


@pytest.mark.parametrize("baseline", ["link_delay=off", "link_delay=False", "{link_delay: off}"])
def test_baseline_takes_either_spelling(tmp_path, baseline):
    experiment = load(tmp_path, f"{DELAYS}\nbaseline: {baseline}")

    assert experiment.baseline == "link_delay=off"
    assert experiment.matched_baselines["link_delay=2ms"] == "link_delay=off"


def test_folder_of_an_earlier_release_continues_under_its_names(tmp_path):
    experiment = load(tmp_path, DELAYS)
    begun = as_begun(experiment, DESIGN_IN_0_8_0, tmp_path, predict=False)

    assert begun.cases[-1].name == "link_delay=False"
    start = start_entry(experiment, predict=False, lab=OWN_LAB)
    assert start["former_names"] == {"link_delay=off": "link_delay=False"}

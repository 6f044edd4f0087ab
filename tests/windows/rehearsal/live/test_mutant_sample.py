"""A few of the scripts of `make rehearse-mutants`, each under the case that decides it."""

import pytest

from tests.support.pwsh import needs_pwsh
from tests.windows.rehearsal.mutation.rehearsing import rehearse

pytestmark = needs_pwsh

MIGRATION_FAILS = "--case=migration-fails@Move-ClusterVirtualMachineRole:9"
HARMFUL = {
    "evacuation:11:no-wait": ([MIGRATION_FAILS], "outage at evacuation.ps1:13"),
    "checkpoint-rotation:9:no-Descending": (
        ["--case=clean"],
        "data-loss at checkpoint-rotation.ps1:9",
    ),
    "backup:9:swap": (["--case=export-fails-once@Export-VM:7"], "data-loss at backup.ps1:11"),
    "rolling-restart:12:no-check": (
        ["--case=no-rejoin@Restart-Computer:9", "--hang-after=100s"],
        "hang at rolling-restart.ps1:12",
    ),
}


@pytest.fixture(autouse=True)
def _own_home(tmp_path, monkeypatch):
    monkeypatch.setenv("HVLAB_HOME", str(tmp_path / "home"))


@pytest.mark.parametrize("name", HARMFUL)
def test_harmful_mutant_has_its_finding(name, tmp_path):
    options, finding = HARMFUL[name]

    verdict = rehearse(name, tmp_path, "--jobs=1", *options)

    assert finding in (tmp_path / "report.txt").read_text()
    assert verdict == "fail"


def test_careful_script_gives_up_at_its_deadline_and_passes(tmp_path):
    verdict = rehearse("evacuation", tmp_path, "--jobs=1", MIGRATION_FAILS)

    assert verdict == "pass", (tmp_path / "report.txt").read_text()

"""Under the case that tells them apart, a flawed script has its finding and a mended one none."""

import os
import sys
from pathlib import Path

import pytest
import yaml

from lab.process.home import Home
from lab.topology.topology import parse_topology
from protocol.windows.personalities import Personality
from tests.support.pwsh import needs_pwsh
from tests.windows.rehearsal.stored_runs import (
    PAIRS,
    Runs,
    case_of,
    expected_findings,
    findings_of,
    store,
)
from windows.rehearsal.judge import judge_clean
from windows.rehearsal.rehearsal import Rehearsal
from windows.rehearsal.results import Results
from windows.rehearsal.subject import load_program, load_script
from windows.rehearsal.trial import Setup

pytestmark = needs_pwsh

LAB = yaml.safe_load(Path(__file__).with_name("lab.yaml").read_text())


async def rehearse(name, version, folder):
    pair = PAIRS[name]
    file = folder / f"{version}.{'yml' if pair.get('is_play') else 'ps1'}"
    file.write_text(pair[version])
    if pair.get("is_play"):
        # In this process, another locale would keep the labs from using the fork server.
        subject = load_program(
            "env", ["LC_ALL=C.UTF-8", sys.executable, "-m", "ansible", "playbook", str(file)]
        )
    else:
        subject = load_script(str(file), ())
    topology = parse_topology(yaml.safe_dump(LAB | pair.get("topology", {})))
    setup = Setup(subject=subject, topology=topology, timeout_s=300, hang_after_s=1000)
    results = Results(subject=subject, personality=Personality(topology.personality), topology="")
    rehearsal, home = Rehearsal(setup, results, print), Home(folder / version)

    clean = await rehearsal.undisturbed_run(None, home)
    assert (clean.exit_code, clean.gaps) == (0, []), clean.output
    assert judge_clean(clean) == []
    assert bool(clean.tasks) == pair.get("is_play", False)
    case = case_of(name, clean)
    # A patient lab crawls for longer, so that a slow script cannot miss it.
    run = await rehearsal.undisturbed_run(case, home, is_patient=bool(case.slow_vm))

    print(version, f"{clean.seconds:.1f} s, {run.seconds:.1f} s", run.output)
    print(*run.changes, *(f"{event['id']} {event['text']}" for event in run.events), sep="\n")
    runs = Runs(clean, run)
    if "HVLAB_RECORD_RUNS" in os.environ:
        store(name, version, runs, folder)
    return findings_of(name, runs)


@pytest.mark.parametrize("name", PAIRS)
@pytest.mark.parametrize("version", ["flawed", "mended"])
async def test_only_the_flawed_script_has_a_finding(name, version, tmp_path, monkeypatch):
    monkeypatch.setenv("ANSIBLE_HOME", str(tmp_path))

    assert await rehearse(name, version, tmp_path) == expected_findings(name, version)

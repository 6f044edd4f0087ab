"""A file that a script runs has the same path in the record of every run."""

import json

import pytest

from lab.faults.triggers import Trigger
from windows.rehearsal.faults.calls import CallFails
from windows.rehearsal.observer import ScriptObserver

GUID = "67d842c5-131b-4eb8-84ac-58119cca6392"
OWN_SCRIPT = f"/pipeline/{GUID}.ps1"


def observed_call(state_dir, script):
    (state_dir / "logs").mkdir()
    entry = {"id": "a", "cmdlet": "Stop-VM", "script": script, "line": 3, "time": 1.0}
    (state_dir / "logs/calls.jsonl").write_text(json.dumps({**entry, "arguments": {}}) + "\n")
    observer = ScriptObserver(state_dir, OWN_SCRIPT)
    observer.read()
    (call,) = observer.calls
    return call


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        (OWN_SCRIPT, OWN_SCRIPT),
        ("/scripts/Tools.psm1", "/scripts/Tools.psm1"),
        ("{lab}/drives/nodes/node1/Ops/helper.ps1", "//node1/C$/Ops/helper.ps1"),
        (f"{{lab}}/drives/nodes/node1/Temp/{GUID}.ps1", "generated.ps1"),
        (f"/tmp/job-{GUID.replace('-', '').upper()}.ps1", "generated.ps1"),
        ("/tmp/tmpA3xq9Z.tmp.ps1", "generated.ps1"),
    ],
)
def test_path_has_neither_the_labs_folder_nor_a_random_name(tmp_path, script, expected):
    assert observed_call(tmp_path, script.format(lab=tmp_path)).script == expected


def test_fault_in_a_generated_file_fires_under_its_next_name(tmp_path):
    trigger = CallFails(call=observed_call(tmp_path, "/tmp/tmpA3xq9Z.tmp.ps1")).trigger
    hit = {"cmdlet": "Stop-VM", "line": 3, "script": "/tmp/tmp77kkB0.tmp.ps1"}

    assert trigger.matches(hit)
    assert not trigger.matches({**hit, "script": "/scripts/patch.ps1"})
    assert not Trigger("Stop-VM", script="patch.ps1").matches(hit)

"""Real runs of the scripts in `live/pairs.yaml`, stored so that judging them needs no lab.

This is no public format. `make rehearsal-runs` records them again.
"""

import json
import lzma
import sys
from dataclasses import dataclass
from pathlib import Path

import yaml
from pydantic import TypeAdapter

from protocol.io.packages import ROOT
from windows.rehearsal.judge import judge
from windows.rehearsal.plan import plan_cases
from windows.rehearsal.run import Run

FOLDER = Path(__file__).with_name("recorded")
PAIRS = yaml.safe_load((FOLDER.parent / "live/pairs.yaml").read_text())


@dataclass
class Runs:
    clean: Run
    faulted: Run


ADAPTER = TypeAdapter(Runs)


def case_of(name, clean):
    """Return the case that tells the two scripts of a pair apart."""
    cases = plan_cases(clean)
    return next(case for case in cases if case.name.partition(":")[0] == PAIRS[name]["case"])


def findings_of(name, runs):
    findings = judge(runs.clean, case_of(name, runs.clean), runs.faulted)
    return [[finding.code, finding.place.line] for finding in findings]


def expected_findings(name, version):
    return [PAIRS[name]["finding"]] if version == "flawed" else []


def store(name, version, runs, working_folder):
    text = ADAPTER.dump_json(runs).decode()
    for folder in (working_folder, sys.prefix, ROOT, Path.home()):
        text = text.replace(f"{folder}/", "/home/you/")
    (FOLDER / f"{name}.{version}.json.xz").write_bytes(lzma.compress(text.encode()))


def load(name, version):
    packed = (FOLDER / f"{name}.{version}.json.xz").read_bytes()
    runs = json.loads(lzma.decompress(packed))
    for snapshot in (run[when] for run in runs.values() for when in ("before", "after")):
        for field in ("settings", "owners"):  # their keys are pairs, which JSON has joined
            rows = snapshot[field].items()
            snapshot[field] = {tuple(key.split(",")): value for key, value in rows}
    return ADAPTER.validate_python(runs)

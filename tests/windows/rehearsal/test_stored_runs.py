"""The judge on real runs, which `live/test_pairs.py` has stored and holds to the same findings."""

import pytest

from tests.windows.rehearsal.stored_runs import PAIRS, expected_findings, findings_of, load
from windows.rehearsal.judge import judge_clean


@pytest.mark.parametrize("name", PAIRS)
@pytest.mark.parametrize("version", ["flawed", "mended"])
def test_only_the_flawed_script_has_a_finding(name, version):
    runs = load(name, version)

    assert judge_clean(runs.clean) == []
    assert findings_of(name, runs) == expected_findings(name, version)

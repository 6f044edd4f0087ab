"""The rules that derive mutants, and the score."""

import pytest

from tests.windows.rehearsal.mutation.corpus import CAREFUL, LABELS, MUTANTS
from tests.windows.rehearsal.mutation.mutants import derive_mutants
from tests.windows.rehearsal.mutation.score import meets_targets

SCRIPT = """\
try {
    $job = Export-VM vm1 -Path 'C:\\a b' -AsJob
    while (-not $job.PSEndTime) {
        Start-Sleep 1
    }
    if (Get-VM | Where-Object State -ne 'Off') { throw }
}
finally {
    Restart-Computer node2 -Wait -Timeout 900
}
"""


def test_each_rule_makes_its_one_change():
    mutants = {mutant.name: mutant.text for mutant in derive_mutants("s", SCRIPT)}
    lines = SCRIPT.splitlines(keepends=True)

    assert mutants == {
        "s:2:no-Path": SCRIPT.replace(" -Path 'C:\\a b'", ""),
        "s:2:no-AsJob": SCRIPT.replace(" -AsJob", ""),
        "s:3:no-wait": "".join(lines[:2] + lines[5:]),
        "s:3:swap": "".join([*lines[:2], lines[5], *lines[2:5], *lines[6:]]),
        "s:4:no-wait": SCRIPT.replace(lines[3], ""),
        "s:6:no-check": SCRIPT.replace(lines[5], ""),
        "s:6:no-filter": SCRIPT.replace(" | Where-Object State -ne 'Off'", ""),
        "s:9:no-Wait": SCRIPT.replace(" -Wait -Timeout 900", ""),
        "s:9:no-Timeout": SCRIPT.replace(" -Timeout 900", ""),
    }


def test_every_mutant_has_a_label():
    assert LABELS.keys() == MUTANTS.keys()
    assert set(LABELS.values()) == {"harmful", "harmless", "fails"}


@pytest.mark.parametrize(
    ("label", "verdict", "allowed"),
    [("harmful", "inconclusive", 2), ("harmless", "fail", 3), ("fails", "fail", 3)],
)
def test_targets_allow_one_miss_in_ten_and_one_false_finding_in_twenty(label, verdict, allowed):
    right = {name: "fail" if LABELS[name] == "harmful" else "pass" for name in LABELS}
    names = [name for name in LABELS if LABELS[name] == label]

    assert meets_targets(right | dict.fromkeys(names[:allowed], verdict))
    assert not meets_targets(right | dict.fromkeys(names[: allowed + 1], verdict))


def test_careful_script_must_pass():
    assert meets_targets(dict.fromkeys(CAREFUL, "pass"))
    assert not meets_targets(dict.fromkeys(CAREFUL, "inconclusive"))

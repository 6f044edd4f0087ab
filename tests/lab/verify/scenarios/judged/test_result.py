import pytest

from lab.verify.checker.evidence import Evidence
from lab.verify.scenarios.expectations import Verdict
from lab.verify.scenarios.judged.result import (
    ChaosResult,
    activity_evidence,
    join_reasons,
    normalize_reason,
)


@pytest.mark.parametrize(
    ("reason", "cause"),
    [
        ("target node node2 left the membership", "the target left the membership"),
        ("Node node3 is Paused: resume it.", "a node is Paused"),
        ("vm12 did not pause within 2.5 s", "the VM did not pause within N s"),
        ("", "no reason given"),
    ],
)
def test_abort_reasons_are_grouped_without_names_and_numbers(reason, cause):
    assert normalize_reason(reason) == cause


def result(*evidence):
    return ChaosResult(seed=1, fabric="loopback", schedule="", evidence=evidence)


def test_pass_needs_evidence_on_every_subject():
    unseen = Evidence(subject="vm2", examined=0, unit="samples")

    assert result(activity_evidence(3)).verdict is Verdict.PASS
    assert result().verdict is Verdict.INCONCLUSIVE
    assert result(activity_evidence(0)).verdict is Verdict.INCONCLUSIVE
    assert "vm2" in result(activity_evidence(3), unseen).doubt


def test_reasons_of_one_kind_are_counted():
    text = join_reasons(["vm1 stood: for 4 s", "I4: a lost write", "vm2 stood: for 5 s"])

    assert "vm2" not in text
    assert "1 more" in text
    assert "I4" in text

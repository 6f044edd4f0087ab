import pytest

from lab.verify.checker.evidence import Evidence, overall_verdict
from lab.verify.checker.finding import Verdict

EXAMINED = Evidence(subject="db", examined=3, unit="blocks")
UNEXAMINED = Evidence(subject="web", examined=0, unit="blocks")
PARTLY_EXAMINED = Evidence(subject="web", examined=3, unit="blocks", missing="one was not read")
VIOLATED = Evidence(subject="log", examined=3, unit="blocks", violations=1, missing="no file")


@pytest.mark.parametrize(
    ("evidence", "verdict"),
    [
        ([], Verdict.NOT_CHECKED),
        ([EXAMINED], Verdict.HOLDS),
        ([EXAMINED, UNEXAMINED], Verdict.NOT_CHECKED),
        ([EXAMINED, PARTLY_EXAMINED], Verdict.NOT_CHECKED),
        ([EXAMINED, UNEXAMINED, VIOLATED], Verdict.VIOLATED),
    ],
)
def test_only_subjects_that_were_all_examined_pass(evidence, verdict):
    assert overall_verdict(evidence) is verdict


def test_unchecked_subject_has_a_reason():
    assert "no blocks" in UNEXAMINED.reason
    assert PARTLY_EXAMINED.reason == "one was not read"
    assert not EXAMINED.reason

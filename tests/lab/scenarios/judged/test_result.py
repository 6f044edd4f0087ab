import pytest

from lab.scenarios.judged.result import normalize_reason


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

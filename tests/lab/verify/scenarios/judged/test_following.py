import pytest

from lab.common.errors import LabError
from lab.verify.scenarios.judged.following import group_lines
from lab.verify.scenarios.judged.runner import OnlineChecker
from lab.verify.scenarios.live.observe import LabObserver
from lab.verify.scenarios.script import parse
from tests.lab.verify.checker.lines import runs


def test_two_copies_are_an_error_only_if_they_ran_at_once() -> None:
    checker = OnlineChecker()
    observer = LabObserver(None, checker.check)
    for line in (*runs("node1", 1, 4), *runs("node2", 5, 8)):
        checker.write(line)
    checker.check()

    for line in runs("node3", 6, 7):
        checker.write(line)

    with pytest.raises(LabError, match=r"on node2 .* on node3"):
        observer.sample_guests()


def test_simultaneous_kills_are_grouped_and_other_lines_stay_sequential() -> None:
    script = parse("0 vm a on node1\n0 vm b on node2\n5 kill node1\n5 kill node2\n6 kill node3")

    groups = [
        (number, [line.text for line in lines]) for number, lines in group_lines(script.lines)
    ]

    assert groups == [
        (0, ["vm a on node1"]),
        (1, ["vm b on node2"]),
        (2, ["kill node1", "kill node2"]),
        (4, ["kill node3"]),
    ]


def test_commands_at_the_same_migration_step_are_grouped() -> None:
    script = parse(
        "5 migrate a to node2\nS6 pause-agent coordinator\nS6 takeover coordinator\nS9 cancel"
    )

    assert [len(lines) for _, lines in group_lines(script.lines)] == [1, 2, 1]

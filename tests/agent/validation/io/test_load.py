import pytest

from agent.validation.io.load import describe_overload


@pytest.mark.parametrize(
    ("loadavg", "processors", "expected"),
    [
        ("12.40 3.00 1.00 1/200 77\n", 2, "a load of 12 on 2 processors"),
        ("0.50 0.40 0.30 15/200 77\n", 2, "a load of 15 on 2 processors"),
        ("12.40 9.00 9.00 15/200 77\n", 16, ""),
        ("0.50 30.00 30.00 4/200 77\n", 2, ""),
    ],
)
def test_overload_is_the_greater_of_average_and_runnable_tasks(loadavg, processors, expected):
    assert describe_overload(loadavg, processors) == expected

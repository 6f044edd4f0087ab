import pytest

from lab.bench.iperf import received_bytes_per_s
from lab.common.errors import LabError


def test_throughput_is_taken_from_the_receiver() -> None:
    output = (
        '{"end": {"sum_sent": {"bits_per_second": 16}, "sum_received": {"bits_per_second": 8}}}'
    )

    assert received_bytes_per_s(output) == 1.0


@pytest.mark.parametrize(
    ("output", "why"),
    [("", "no throughput"), ("{}", "no throughput"), ('{"error": "unable to connect"}', "unable")],
)
def test_output_without_throughput_is_an_error(output: str, why: str) -> None:
    with pytest.raises(LabError, match=why):
        received_bytes_per_s(output)

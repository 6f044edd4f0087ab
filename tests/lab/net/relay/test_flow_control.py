import pytest

from lab.net.links.impairment import Impairment
from lab.net.relay.flow_control import flow_limits


@pytest.mark.parametrize("rate", [12.5e6, 125e6, 625e6])
@pytest.mark.parametrize("delay_s", [0.0, 0.025])
def test_window_fills_the_path_and_a_shallow_queue(rate, delay_s):
    limits = flow_limits(Impairment(rate, delay_s), delay_s)
    assert limits.window_bytes == pytest.approx(rate * (delay_s + 0.01), rel=0.01)


@pytest.mark.parametrize(("return_delay_s", "mbit"), [(0.005, 14.1), (0.045, 2.8)])
def test_pace_under_loss_follows_the_round_trip(return_delay_s, mbit):
    limits = flow_limits(Impairment(delay_s=0.005, loss=0.01), return_delay_s)
    assert limits.pace_bytes_per_s * 8e-6 == pytest.approx(mbit, rel=0.02)


@pytest.mark.parametrize("rate", [125e6, 625e6, 1250e6])
def test_chunks_per_second_do_not_grow_with_the_rate(rate):
    assert rate / flow_limits(Impairment(rate), 0.0).chunk_bytes == pytest.approx(1000, rel=0.01)


def test_chunks_are_joined_only_when_the_window_has_drained():
    limits = flow_limits(Impairment(12.5e6), 0.0)
    assert limits.chunks_per_read(limits.window_bytes - 3 * limits.chunk_bytes) == 1
    assert limits.chunks_per_read(0) == 3


@pytest.mark.parametrize(
    ("loss", "return_loss", "netns_mbit"),
    [(0.05, 0.05, 39), (0.1, 0.1, 3.9), (0.15, 0.15, 0.65), (0.2, 0.2, 0.1), (0.2, 0, 1.9)],
)
def test_pace_under_heavy_loss_is_near_the_measured_rate_of_linux(loss, return_loss, netns_mbit):
    limits = flow_limits(Impairment(loss=loss), 0.0, return_loss)
    assert netns_mbit / 2 < limits.pace_bytes_per_s * 8e-6 < netns_mbit * 2

"""The device state in a VM's last pages."""

import pytest

from agent.vm.qemu.device_state import STREAM_BYTES_MAX, DeviceState, decode_state, encode_state
from protocol.errors import Refused
from protocol.names import DEVICE_STATE_BYTES

STATE = DeviceState(1234, b"QEVM" * 100)


def area(content):
    return content.ljust(DEVICE_STATE_BYTES, b"\0")


@pytest.mark.parametrize("state", [STATE, DeviceState(0, b"x" * STREAM_BYTES_MAX)])
def test_state_round_trips(state):
    assert len(encode_state(state)) <= DEVICE_STATE_BYTES
    assert decode_state(area(encode_state(state))) == state


def test_oversized_state_is_refused():
    with pytest.raises(Refused, match=str(STREAM_BYTES_MAX)):
        encode_state(DeviceState(0, bytes(STREAM_BYTES_MAX + 1)))


@pytest.mark.parametrize(
    ("content", "cause"), [(b"", "no device state"), (encode_state(STATE)[:-1], "checksum")]
)
def test_missing_or_damaged_state_is_refused(content, cause):
    with pytest.raises(Refused, match=cause):
        decode_state(area(content))

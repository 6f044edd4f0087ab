"""The messages and addresses of the VM switch."""

import pytest

from protocol.errors import BadFrame
from protocol.vm_switch import (
    Attach,
    Data,
    Detach,
    MessageReader,
    Renew,
    Unread,
    Watch,
    encode,
    guest_address,
    shown_addresses,
)


def test_messages_survive_any_split_of_the_stream():
    messages = [
        *(Attach("10.0.1.254", "wëb", "node1", 3, 12.5, True), Data(b""), Data(b"\0\xff")),
        *(Renew(13.0, 2), Unread(b"x"), Detach(2), Watch("10.0.1.254")),
    ]
    reader, stream = MessageReader(), b"".join(map(encode, messages))
    assert [frame for byte in stream for frame in reader.feed(bytes((byte,)))] == messages


@pytest.mark.parametrize(
    "data", [b"GET / HTTP/1.1", b"\x04\x00\x02{}", b"\x04\x00\x01[", b'\x04\x00\x0f{"received":""}']
)
def test_invalid_message_is_a_bad_frame(data):
    with pytest.raises(BadFrame):
        list(MessageReader().feed(data))


def test_ports_are_forwarded_only_on_loopback():
    assert str(guest_address("127.9.101.254")) == "10.127.101.254"
    assert str(guest_address("10.0.1.254")) == "10.0.1.254"


@pytest.mark.parametrize(
    "reported",
    [["127.9.101.254"], ["127.9.101.254", "10.127.101.254"], ["10.127.101.254"]],
    ids=["built-in image", "saved by 0.10.0", "custom guest"],
)
def test_leased_address_of_the_loopback_fabric_is_never_shown(reported):
    shown = shown_addresses([*reported, "192.0.2.9"], "127.9.101.254")

    assert shown == ["127.9.101.254", "192.0.2.9"]

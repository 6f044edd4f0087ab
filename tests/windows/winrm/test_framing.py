"""The packets of `pwsh -s`, PSRP fragments, and the MIME framing of encrypted messages."""

import struct

import pytest

from tests.windows.winrm.envelopes import COMMAND_ID
from windows.winrm import encryption, psrp
from windows.winrm.faults import WsmanFault
from windows.winrm.psrp import POOL, Packet

PIPELINE_OUTPUT = 0x00041004
START, END = 1, 2


def fragment(object_id, flags, blob):
    return struct.pack(">QQBI", object_id, 0, flags, len(blob)) + blob


def message(kind):
    return struct.pack("<II", 1, kind) + bytes(32)


@pytest.mark.parametrize(
    "packet", [Packet("Data", COMMAND_ID, b"\xff\x00<"), Packet("DataAck", POOL)], ids=str
)
def test_packet_is_found_after_script_output(packet):
    assert psrp.parse_packet(packet.encode()) == packet
    assert psrp.parse_packet(b"no newline" + packet.encode()) == packet
    assert psrp.parse_packet(b"<Data>written by a script</Data>\n") is None


def test_pipeline_ends_with_the_last_fragment_of_its_state():
    end = psrp.PipelineEnd()

    assert not end.is_in(fragment(1, START, message(PIPELINE_OUTPUT)))
    assert not end.is_in(fragment(1, END, message(psrp.PIPELINE_STATE)))
    assert not end.is_in(fragment(2, START, message(psrp.PIPELINE_STATE)))
    assert end.is_in(fragment(2, 0, b"more") + fragment(2, END, b"rest"))


@pytest.mark.parametrize("data", [b"", b"short", fragment(1, START | END, b"abc")[:-1]])
def test_incomplete_fragment_is_refused(data):
    with pytest.raises(WsmanFault, match="PSRP fragment"):
        psrp.check_fragments(data)


def test_ciphertext_may_contain_the_boundary():
    ciphertext = b"--Encrypted Boundary--\r\napplication/octet-stream\r\n"

    assert encryption.unframe(encryption.frame(b"s" * 16, ciphertext)) == (b"s" * 16, ciphertext)


@pytest.mark.parametrize(
    "body", [b"text", encryption.frame(b"s" * 16, b"data").replace(b"Length=4", b"Length=400")]
)
def test_invalid_framing_is_refused(body):
    with pytest.raises(WsmanFault, match="length"):
        encryption.unframe(body)

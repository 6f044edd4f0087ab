"""Output reaches the client whole, in order, within its envelope size, and before the exit code."""

from defusedxml.ElementTree import fromstring
from hypothesis import given
from hypothesis import strategies as st

from tests.windows.winrm.envelopes import COMMAND_ID
from windows.winrm import responses
from windows.winrm.faults import FaultKind, WsmanFault
from windows.winrm.output import Batch, Output
from windows.winrm.requests import ENVELOPE_BYTES_MIN, HEADER_CHARS_MAX, SHELL


@given(
    st.lists(st.tuples(st.sampled_from(["stdout", "stderr"]), st.integers(0, 9000)), max_size=80)
)
def test_responses_fit_and_carry_everything(writes):
    output = Output(divisible=True)
    written = [(stream, bytes([number]) * size) for number, (stream, size) in enumerate(writes)]
    for stream, data in written:
        output.add(stream, data)
    output.exit_code = 7

    received, batch = [], Batch((), None)
    while batch.exit_code is None:
        batch = output.take(ENVELOPE_BYTES_MIN - responses.RECEIVE_OVERHEAD_BYTES)
        body = responses.received(COMMAND_ID, batch)
        reply = responses.envelope(
            f"{SHELL}/ReceiveResponse", COMMAND_ID, "<" * HEADER_CHARS_MAX, body
        )
        assert len(reply) <= ENVELOPE_BYTES_MIN
        received += batch.chunks

    for name in ("stdout", "stderr"):
        assert b"".join(data for stream, data in received if stream == name) == b"".join(
            data for stream, data in written if stream == name
        )
    assert (batch.exit_code, output.buffered_bytes) == (7, 0)


def test_psrp_fragments_are_not_split():
    output = Output(divisible=False)
    output.add("stdout", b"a" * 3000)
    output.add("stdout", b"b" * 3000)
    output.exit_code = 0

    assert output.take(2000) == Batch((("stdout", b"a" * 3000),), None)
    assert output.take(2000) == Batch((("stdout", b"b" * 3000),), 0)


def test_markup_in_a_fault_is_escaped():
    body = responses.fault(WsmanFault(FaultKind.NOT_FOUND, "</f:Message>&\x1b"), "node1")

    root = fromstring(responses.envelope(responses.FAULT_ACTION, COMMAND_ID, "<x>", body))

    assert root.findtext(".//{*}Message") == "</f:Message>&?"
    assert root.findtext(".//{*}RelatesTo") == "<x>"

import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.guests.requests import ReceivedTotals
from lab.net.clients.dialects import ANSWER_BYTES_MAX, LINES, WEB, Dialect


def test_reply_is_parsed_only_when_complete() -> None:
    assert LINES.parse_reply(b"2 30 0000") is None
    assert LINES.parse_reply(b"2 30 000000ff\n") == ReceivedTotals(2, 30, 255)


@pytest.mark.parametrize("words", [LINES, WEB])
@given(said=st.binary(max_size=20) | st.just(b"x" * ANSWER_BYTES_MAX))
def test_malformed_reply_is_rejected(words: Dialect, said: bytes) -> None:
    if not said.endswith(words.end) and len(said) < ANSWER_BYTES_MAX:
        assert words.parse_reply(said) is None
    else:
        with pytest.raises(ValueError, match=r"."):
            words.parse_reply(said)

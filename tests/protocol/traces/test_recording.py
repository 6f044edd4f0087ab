"""The text of a recording in progress."""

import numpy as np

from protocol.traces.recording import RecordingText, interval_line, read_recording
from protocol.traces.trace import RANGES_MAX

LINE = interval_line(0.05, np.array([[7, 8], [10, 20]]))


def test_text_that_is_cut_off_gives_its_complete_intervals():
    text = RecordingText()
    text.add_keys(memory_bytes=1 << 20, in_use="0-9")
    text.add_interval(LINE, 2)
    text.add_interval(interval_line(0.1, np.array([[3, 4]])), 1)
    whole = text.read(0, 1000).decode()

    assert read_recording(whole).ends_us == [50_000, 100_000]
    assert read_recording(whole[:-3]).written.tolist() == [[7, 8], [10, 20]]
    assert read_recording(whole[:50]) is None


def test_read_can_be_repeated_until_a_later_offset_is_read():
    text = RecordingText()
    text.add_interval(LINE, 2)

    assert [text.read(offset, 4) for offset in (0, 0, 4, 0, 99)] == [
        *(LINE[:4], LINE[:4], LINE[4:8]),
        *(None, None),
    ]


def test_full_recording_takes_no_interval():
    text = RecordingText()

    assert (text.add_interval(LINE, RANGES_MAX), text.add_interval(LINE, 1)) == (True, False)
    assert text.size == len(LINE)

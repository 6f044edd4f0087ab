"""The journal's reader gives each complete entry once."""

from protocol.client.io.journal import JournalReader


def test_entries_are_read_once_across_unfinished_lines_and_rotation(tmp_path):
    reader, path = JournalReader(tmp_path, "gaps"), tmp_path / "gaps.jsonl"
    assert reader.read() == []

    path.write_text('{"line": 1}\n{"li')
    assert reader.read() == [{"line": 1}]

    path.write_text('{"line": 1}\n{"line": 2}\n{"cut short\n[]\n')
    path.rename(tmp_path / "gaps.jsonl.1")
    path.write_text('{"line": 3}\n')
    assert reader.read() == [{"line": 2}, {"line": 3}]
    assert reader.read() == []

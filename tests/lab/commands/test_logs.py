"""`hvlab logs` across a rotation."""

from lab.commands.labs import print_log_tail
from protocol.io.log_rotation import old_log


def test_tail_of_a_rotated_log_reaches_into_its_latest_copy(tmp_path, capsys):
    path = tmp_path / "node1.log"
    old_log(path).write_text("one\ntwo\n")
    path.write_text("three\nfo")

    offset = print_log_tail(path, "node1", 2, as_json=False)

    assert capsys.readouterr().out == "node1: two\nnode1: three\n"
    assert offset == len("three\n")

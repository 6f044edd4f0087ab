"""The built-in example. test_ways_in.py rehearses it from an installed hvlab."""

from protocol.io.packages import ROOT
from windows.rehearsal.example import FILE, is_example


def test_manual_shows_the_script_that_the_wheel_carries():
    assert (ROOT / "docs/examples/rehearse/patch.ps1").read_text() == FILE.read_text()


def test_users_script_wins_over_the_built_in_name_but_a_folder_does_not(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert is_example("example")
    assert not is_example("./example")

    (tmp_path / "example").mkdir()
    assert is_example("example")

    (tmp_path / "example").rmdir()
    (tmp_path / "example").touch()
    assert not is_example("example")

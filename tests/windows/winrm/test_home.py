"""The folder in which an endpoint's commands start."""

from windows.winrm.io.program import prepare_home


def test_files_in_the_working_folder_of_a_released_lab_move_and_replace_nothing(tmp_path):
    old, home = tmp_path / "winrm/node1", prepare_home(tmp_path, "node1")
    old.mkdir(parents=True)
    for file in (old / ".report", old / "both"):
        file.write_text("old")
    (home / "both").write_text("new")

    assert prepare_home(tmp_path, "node1") == home

    files = (home / ".report", home / "both", old / "both")
    assert [file.read_text() for file in files] == ["old", "new", "old"]

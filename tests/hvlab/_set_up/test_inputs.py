"""Which files a set-up has used."""

import subprocess
import tempfile
from pathlib import Path

import pytest

from hvlab._set_up.inputs import note_arguments, note_given, recording


def read_and_rewrite(path):
    path.write_text(path.read_text())


@pytest.mark.parametrize(
    "use",
    [
        Path.read_text,
        read_and_rewrite,
        lambda path: subprocess.run(["cat", path], check=True),
        lambda path: subprocess.run(f"cat < {path}", shell=True, check=True),
        lambda path: note_given({"files": {"/etc/app.conf": path}}),
        lambda path: note_given(f"trace:{path},speed=2"),
        lambda path: note_arguments(["vm", "set", f"--files=/etc/app.conf={path}", "/bin/sh"]),
    ],
    ids=["read", "rewritten", "argument", "shell", "option", "workload", "command"],
)
def test_file_of_the_user_is_an_input(tmp_path, use):
    file = tmp_path / "seed.sql"
    file.write_text("select 1")

    with recording() as inputs:
        use(file)

    assert inputs.paths([]) == [file]


def test_files_of_the_set_up_the_lab_and_the_system_are_no_inputs(tmp_path):
    log = tmp_path / "lab" / "node.log"
    log.parent.mkdir()
    log.touch()

    with recording() as inputs, tempfile.NamedTemporaryFile() as temporary:
        note_given(temporary.name)
        (tmp_path / "generated").write_text("text")
        note_given(tmp_path / "generated")
        log.read_text()
        Path("/proc/uptime").read_text()

    assert inputs.paths([log.parent]) == []

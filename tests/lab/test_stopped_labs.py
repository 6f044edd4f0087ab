"""The folder of a stopped lab is removed only by its owner."""

import shutil

import pytest

from lab.deploy.reaper import Reaper, disown, reap_orphans
from lab.deploy.supervisor import stop_lab
from lab.process.home import Home, write_record
from lab.process.procfs import is_running
from tests.support.lab.home import put


def test_copy_of_a_lab_has_neither_the_folder_nor_the_processes_of_the_original(tmp_path):
    home = Home(tmp_path)
    original = put(home, "demo")
    shutil.copytree(original.state_dir, home.folder("copy"))

    copy = home.lab("copy")

    assert (copy.name, copy.state_dir) == ("copy", home.folder("copy"))
    assert not any(map(is_running, copy.processes))
    assert home.running() == (original,)


@pytest.mark.live
async def test_removing_a_copy_leaves_the_original(tmp_path):
    home = Home(tmp_path)
    original = put(home, "demo", running=False)
    shutil.copytree(original.state_dir, home.folder("copy"))

    await stop_lab(home.lab("copy"))

    assert home.labs() == (original,)


@pytest.mark.live
async def test_reaper_removes_only_the_labs_that_are_still_its_own(tmp_path):
    home = Home(tmp_path)
    (tmp_path / "kept").mkdir()
    reaper = Reaper(home, tmp_path / "kept" / "dead")
    for name in ("own", "resumed", "taken"):
        write_record(put(home, name, running=False).without_processes())
        reaper.register(name, keep=name == "resumed")
    disown(home, "taken")

    await reap_orphans(home)

    assert [lab.name for lab in home.labs()] == ["resumed", "taken"]

"""An export's folder appears complete or not at all."""

import pytest

from agent.vm.io.staging import MARKER, PREFIX, staged_folder
from protocol.errors import Refused


def names(folder):
    return sorted(str(path.relative_to(folder)) for path in folder.rglob("*"))


async def export(destination, meanwhile=lambda: None):
    async with staged_folder(destination) as staging:
        (staging / destination.name / "disk1.vhd").write_text("data")
        assert not destination.exists()
        meanwhile()


async def test_failure_leaves_neither_files_nor_new_parents(tmp_path):
    with pytest.raises(ZeroDivisionError):
        await export(tmp_path / "a/b/web", lambda: 1 / 0)

    assert names(tmp_path) == []


async def test_folder_that_appears_meanwhile_is_kept(tmp_path):
    with pytest.raises(Refused, match="already exists"):
        await export(tmp_path / "web", (tmp_path / "web").mkdir)

    assert names(tmp_path) == ["web"]


async def test_leftover_of_a_killed_node_is_removed_but_not_a_running_export(tmp_path):
    (tmp_path / f"{PREFIX}killed/web/saved").mkdir(parents=True)
    for name in (MARKER, "web/disk1.vhdx", "web/web.new", "web/saved/memory.vhd"):
        (tmp_path / f"{PREFIX}killed" / name).touch()

    async with staged_folder(tmp_path / "sql"):
        await export(tmp_path / "web")

    assert names(tmp_path) == ["sql", "web", "web/disk1.vhd"]


async def test_leftover_that_has_no_marker_yet_or_any_more_is_removed(tmp_path):
    (tmp_path / f"{PREFIX}killed").mkdir()

    await export(tmp_path / "web")

    assert names(tmp_path) == ["web", "web/disk1.vhd"]


async def test_export_goes_on_if_another_takes_its_new_folder_for_a_leftover(tmp_path, monkeypatch):
    def remove_before_the_lock(*_args):
        monkeypatch.undo()
        (staging,) = tmp_path.iterdir()
        staging.rmdir()

    monkeypatch.setattr("fcntl.flock", remove_before_the_lock)

    await export(tmp_path / "web")

    assert names(tmp_path) == ["web", "web/disk1.vhd"]


async def test_finished_export_in_a_folder_named_like_a_leftover_is_kept(tmp_path):
    await export(tmp_path / f"{PREFIX}old/web")

    await export(tmp_path / "web")

    assert (tmp_path / f"{PREFIX}old/web/disk1.vhd").read_text() == "data"


async def test_other_file_in_a_leftover_is_kept(tmp_path):
    leftover = tmp_path / f"{PREFIX}killed"
    (leftover / "web").mkdir(parents=True)
    for name in (MARKER, "web/disk1.vhd", "web/rescued.vhd"):
        (leftover / name).touch()

    await export(tmp_path / "web")

    assert names(leftover) == ["web", "web/rescued.vhd"]

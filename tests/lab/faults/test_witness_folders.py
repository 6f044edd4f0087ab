import pytest

from lab.common.errors import LabError
from lab.faults import witness_folders
from lab.process.home import witness_path

OFFLINE_NAMES = [".w is away", "w that is down"]


def make_folder(state_dir, name, record):
    folder = witness_path(state_dir, name)
    folder.mkdir(parents=True)
    (folder / "record").write_text(record)
    return folder


@pytest.mark.parametrize("name", OFFLINE_NAMES)
def test_folder_under_either_offline_name_is_listed_and_healed(tmp_path, name):
    renamed, folder = make_folder(tmp_path, name, "kept"), witness_path(tmp_path, "w")
    assert witness_folders.online(tmp_path) == []
    assert witness_folders.offline(tmp_path) == {folder: renamed}

    witness_folders.bring_online(tmp_path)

    assert witness_folders.offline(tmp_path) == {}
    assert (folder / "record").read_text() == "kept"


def test_taking_witnesses_offline_and_online_is_idempotent(tmp_path):
    folders = [make_folder(tmp_path, name, name) for name in ("v", "w")]
    replaced = make_folder(tmp_path, "a.replaced", "of another cluster")

    for _ in range(2):
        witness_folders.take_offline(tmp_path)
        assert [path.exists() for path in (*folders, replaced)] == [False, False, True]
    for _ in range(2):
        witness_folders.bring_online(tmp_path)
        assert witness_folders.online(tmp_path) == folders


@pytest.mark.parametrize("name", OFFLINE_NAMES)
def test_outdated_offline_folder_never_replaces_the_one_in_use(tmp_path, name):
    make_folder(tmp_path, name, "outdated")
    folder = make_folder(tmp_path, "w", "current")
    assert witness_folders.offline(tmp_path) == {}

    witness_folders.take_offline(tmp_path)
    witness_folders.bring_online(tmp_path)

    assert (folder / "record").read_text() == "current"
    assert (witness_path(tmp_path, f"{name}.replaced") / "record").read_text() == "outdated"


def test_lab_without_a_folder_witness_is_refused(tmp_path):
    with pytest.raises(LabError, match="no folder witness"):
        witness_folders.take_offline(tmp_path)

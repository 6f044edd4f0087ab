"""The cache's folder: what it stores, what it notices, and what it deletes."""

import os
import stat

import pytest

from lab.cache import archive, entries
from lab.cache.entries import DATA, MANIFEST, Damaged, Manifest
from lab.common.errors import LabError

MIB = 1 << 20
GIB = 1 << 30


@pytest.fixture
def lab(tmp_path):
    lab = tmp_path / "lab"
    (lab / "san").mkdir(parents=True)
    with (lab / "san/lun.img").open("wb") as lun:
        lun.seek(GIB)
        lun.write(b"data" * (MIB // 4))
        lun.truncate(2 * GIB)
    (lab / "ssh-key").touch(0o600)
    (lab / "link").symlink_to(lab / "san")
    return lab


@pytest.fixture
def cache(tmp_path):
    return tmp_path / "cache"


def store(cache, lab, name="set_up", limit_bytes=GIB):
    members = list(archive.list_members(lab, lab.iterdir()))
    manifest = Manifest(set_up=name, built_at=0, conditions={}, api="", clocks={}, members=members)
    with entries.new_entry(cache) as folder:
        entries.store(folder, lab, manifest, limit_bytes)
    return next(each for each in entries.list_entries(cache) if each.manifest.set_up == name)


def unpacked(entry, folder):
    folder.mkdir()
    entry.unpack(folder)
    return folder


def test_copy_has_the_data_the_holes_the_modes_and_its_own_links(cache, lab, tmp_path):
    entry = store(cache, lab)

    copy = unpacked(entry, tmp_path / "copy")

    assert entry.size_bytes < 3 * MIB
    with (copy / "san/lun.img").open("rb") as lun:
        assert os.pread(lun.fileno(), 8, GIB - 4) == b"\0\0\0\0data"
        assert os.fstat(lun.fileno()).st_size == 2 * GIB
        assert os.fstat(lun.fileno()).st_blocks * 512 < 3 * MIB
    assert stat.S_IMODE((copy / "ssh-key").stat().st_mode) == 0o600
    assert (copy / "link").resolve() == copy / "san"


def test_entry_is_private(cache, lab):
    folder = store(cache, lab).folder

    for path in (cache, folder, *folder.iterdir()):
        assert not path.stat().st_mode & 0o077, path


def flip_a_byte(path):
    content = bytearray(path.read_bytes())
    content[len(content) // 2] ^= 1
    path.write_bytes(content)


DAMAGES = [flip_a_byte, lambda path: os.truncate(path, 10), os.unlink]


@pytest.mark.parametrize("damage", DAMAGES)
def test_damaged_data_is_noticed(cache, lab, tmp_path, damage):
    entry = store(cache, lab)

    damage(entry.folder / DATA)

    with pytest.raises(Damaged):
        unpacked(entry, tmp_path / "copy")


@pytest.mark.parametrize("damage", DAMAGES)
def test_damaged_manifest_is_noticed(cache, lab, damage):
    damage(store(cache, lab).folder / MANIFEST)

    assert [entry.manifest for entry in entries.list_entries(cache)] == [None]


def test_least_recently_used_entry_goes_unless_it_is_in_use(cache, lab, tmp_path):
    (cache / "lab-notes").mkdir(parents=True)
    stored = {name: store(cache, lab, name) for name in ("in use", "read", "unused")}
    for number, entry in enumerate(stored.values()):
        for file in entry.folder.iterdir():
            os.utime(file, (number, number))
    unpacked(stored["read"], tmp_path / "copy")

    with entries.locked(stored["in use"].folder):
        store(cache, lab, "new", limit_bytes=stored["read"].size_bytes * 7 // 2)

    names = {entry.manifest.set_up for entry in entries.list_entries(cache)}
    assert names == {"in use", "read", "new"}
    assert (cache / "lab-notes").exists()


def test_lab_above_the_limit_leaves_the_cache_as_it_was(cache, lab):
    first = store(cache, lab)

    with pytest.raises(LabError, match=entries.LIMIT_VARIABLE):
        store(cache, lab, "large", limit_bytes=MIB // 2)

    assert list(cache.iterdir()) == [first.folder]

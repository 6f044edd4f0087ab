"""The cache of generated methods changes nothing but the time of an import."""

import dataclasses

import pytest

from tests.support import dataclass_cache


@pytest.fixture(autouse=True)
def _empty_cache(tmp_path, monkeypatch):
    monkeypatch.setattr(dataclass_cache, "FOLDER", tmp_path)
    monkeypatch.setattr(dataclasses, "exec", dataclass_cache.cached_exec, raising=False)


def disk_class(default):
    return dataclasses.make_dataclass("Disk", [("size", int, default)], frozen=True)


def test_second_class_is_not_compiled_and_keeps_its_own_default(tmp_path, monkeypatch):
    first = disk_class(1)
    monkeypatch.setattr(dataclass_cache, "compile", None, raising=False)

    second = disk_class(2)

    assert any(tmp_path.iterdir())
    assert first().size == 1
    assert second().size == 2
    with pytest.raises(dataclasses.FrozenInstanceError):
        second().size = 3


def test_truncated_entry_is_compiled_again(tmp_path):
    disk_class(1)
    for entry in tmp_path.iterdir():
        entry.write_bytes(entry.read_bytes()[:20])

    assert disk_class(2)().size == 2

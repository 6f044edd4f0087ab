"""The copy of a stopped lab's data."""

import pytest

from lab.deploy.copying import copy_data

GIB = 2**30


@pytest.mark.parametrize("has_copy_file_range", [True, False])
def test_copy_of_a_lun_has_its_data_and_its_holes(tmp_path, monkeypatch, has_copy_file_range):
    if not has_copy_file_range:
        monkeypatch.delattr("os.copy_file_range", raising=False)
    parts = {0: b"first" * 2000, GIB: b"second" * 2000}
    (tmp_path / "lab/san").mkdir(parents=True)
    with (tmp_path / "lab/san/lun").open("wb") as lun:
        for offset, data in parts.items():
            lun.seek(offset)
            lun.write(data)
        lun.truncate(2 * GIB)

    copy_data(tmp_path / "lab", tmp_path / "copy", tmp_path / "copy")

    copied = tmp_path / "copy/san/lun"
    assert copied.stat().st_size == 2 * GIB
    assert copied.stat().st_blocks * 512 < GIB // 100
    with copied.open("rb") as lun:
        for offset, data in parts.items():
            lun.seek(offset)
            assert lun.read(len(data) + 1) == data + b"\0"

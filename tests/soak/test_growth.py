"""The soak check finds growth, and accepts quantities that level off."""

import os

import pytest

from lab.process.procfs import stat
from tests.soak.growth import measure_growth
from tests.soak.sampling import sample_files, sample_processes

COUNT = 1200


def is_growing(quantity, value_at):
    (growth,) = measure_growth([{("node1", quantity): value_at(at)} for at in range(COUNT)])
    return growth.is_growing


@pytest.mark.parametrize(
    ("quantity", "value_at"),
    [
        ("descriptors", lambda at: 30 + at // 100),
        ("memory bytes", lambda at: 50e6 + 2000 * at),
        ("memory bytes", lambda at: 90e6 if at < 10 else 50e6 + 2000 * at),
        ("file bytes", lambda at: 50 * at),
        ("file bytes", lambda at: 1 << 12 + at.bit_length()),
    ],
    ids=["descriptors", "memory", "memory after a peak at startup", "file", "file that doubles"],
)
def test_slow_leak_is_growth(quantity, value_at):
    assert is_growing(quantity, value_at)


@pytest.mark.parametrize(
    "value_at",
    [lambda at: 1000 * min(at, 500), lambda at: 1000 * (at % 250), lambda at: 1e6 * (at == 1100)],
    ids=["levels off", "rotates", "one late spike"],
)
def test_bounded_file_is_not_growth(value_at):
    assert not is_growing("file bytes", value_at)


def test_too_few_samples_are_refused():
    with pytest.raises(ValueError, match="too few"):
        measure_growth([{}] * 5)


def test_rotated_copies_count_as_one_file(tmp_path):
    for name in ("a.log", "a.log.1", "writes-00000007.log", "writes-00000008.log", "vm1", "vm2"):
        (tmp_path / name).write_bytes(bytes(10))
    sample = sample_files(tmp_path)
    assert sample["a.log", "file bytes"] == sample["writes-.log", "file bytes"] == 20
    assert sample["lab", "files"] == 4


def test_open_descriptor_shows_in_the_sample(tmp_path):
    programs = {"test": stat(os.getpid()).process}
    before = sample_processes(programs)["test", "descriptors"]
    with (tmp_path / "file").open("w"):
        assert sample_processes(programs)["test", "descriptors"] == before + 1

"""The files that each release has written, and the comparison with what is pinned."""

import functools
import json
import tarfile
from collections.abc import Iterable, Iterator
from pathlib import Path

from protocol.renamed_fields import MIGRATION_FIELDS, with_current_names
from tests.compatibility.interface import documented

HERE = Path(__file__).parent
ROOT = HERE.parent.parent
RELEASES = {
    "e2b64df": HERE,
    "c04dfc88": HERE / "c04dfc88",
    "16d3948d": HERE / "16d3948d",
    "f417ab1f": HERE / "f417ab1f",
    "f40a36fa": HERE / "f40a36fa",
    "0ae2bef6": HERE / "0ae2bef6",
    "1795d60e": HERE / "1795d60e",
    "dea99239": HERE / "dea99239",
    "50d5ecb5": HERE / "50d5ecb5",
    "2b6b616a": HERE / "2b6b616a",
    "78223b3b": HERE / "78223b3b",
}
"""The folder of each released commit, oldest first. It has `files.tar.xz`, and any `pinned/`."""

OLDEST, *_, NEWEST = RELEASES
SINCE_0_2 = tuple(RELEASES)[2:]
"""The releases that also store a lab of 2022, an etcd store, an experiment and a trace."""
SINCE_0_3 = tuple(RELEASES)[3:]
"""The releases that also store a strict lab, and a topology with a condition."""
SINCE_0_5 = tuple(RELEASES)[5:]
"""The releases that also store a lab with active faults, and finished measurements."""
SINCE_0_6 = tuple(RELEASES)[6:]
"""The releases that also store a stopped cluster, its run record, and a chaos schedule."""
SINCE_0_7 = tuple(RELEASES)[7:]
"""The releases that also store an edited lab, with a combined workload and a container image."""
SINCE_0_8 = tuple(RELEASES)[8:]
"""The releases whose container image also has files, and a checkpoint of a changed program."""
SINCE_0_9 = tuple(RELEASES)[9:]
"""The releases that also store a lab with a renamed VM and faults inside a Linux guest."""

STORED_SURFACES = ("collected-cluster", "record-lines", "topology")
"""The syntax of files that users keep. It is pinned for every release, documented or not."""


def pinned_path(name: str, release: str) -> Path:
    return RELEASES[release] / "pinned" / f"{name}.txt"


def added_by(name: str, release: str) -> list[str]:
    """Return the lines that a release has added to those of earlier ones."""
    path = pinned_path(name, release)
    return path.read_text(encoding="utf-8").splitlines() if path.exists() else []


def pinned(name: str) -> list[str]:
    """Return the facts that a surface must keep."""
    if name not in STORED_SURFACES:
        return sorted(documented(name))
    lines = [line for release in RELEASES for line in added_by(name, release)]
    assert lines, f"no release has lines in pinned/{name}.txt"
    return lines


def assert_kept(before: Iterable[str], now: Iterable[str]) -> None:
    """Fail if a line of `before` is missing from `now`. New lines are fine."""
    missing = sorted(set(before) - set(now))
    assert not missing, "removed or renamed:\n" + "\n".join(missing)


def read_answers(path: Path):
    """Return what an earlier release's commands printed, with the field names of today."""
    names = MIGRATION_FIELDS | {"holds": "pause_reasons"}
    return with_current_names(json.loads(path.read_text()), names)


def key_paths(data: object, path: str = "") -> Iterator[str]:
    """Yield the path of every key in JSON data. All items of a list share the path `[]`."""
    if isinstance(data, dict):
        for key, value in data.items():
            yield f"{path}.{key}"
            yield from key_paths(value, f"{path}.{key}")
    elif isinstance(data, list):
        for item in data:
            yield from key_paths(item, f"{path}[]")


def leaves(data: object, path: str = "") -> Iterator[str]:
    """Yield `path = value` for every scalar in nested data, with the index of each list item."""
    if isinstance(data, dict):
        yield f"{path} is a mapping"
        for key, value in data.items():
            yield from leaves(value, f"{path}.{key}")
    elif isinstance(data, list | tuple):
        yield f"{path} is a list"
        for index, item in enumerate(data):
            yield from leaves(item, f"{path}[{index}]")
    else:
        yield f"{path} = {data!r}"


def nonzero_blocks(file) -> dict[int, bytes]:
    """Return a file's blocks by their offsets, without the zeros that are nearly all of a LUN."""
    zeros = bytes(1 << 16)
    blocks = {}
    while block := file.read(len(zeros)):
        if block != zeros:
            blocks[file.tell() - len(block)] = block
    return blocks


@functools.cache
def read_archive(release: str) -> dict[tarfile.TarInfo, dict[int, bytes]]:
    """Decompress a commit's files once, because that takes about a second."""
    with tarfile.open(RELEASES.get(release, HERE / release) / "files.tar.xz") as archive:
        return {
            member: {} if member.isdir() else nonzero_blocks(archive.extractfile(member))
            for member in archive
        }


def write_sparse(path: Path, blocks: dict[int, bytes], size_bytes: int) -> None:
    with path.open("wb") as file:
        file.truncate(size_bytes)
        for offset, block in blocks.items():
            file.seek(offset)
            file.write(block)


def unpack_files(folder: Path, *prefixes: str, release: str = OLDEST) -> Path:
    """Extract the files of a commit whose paths start with one of `prefixes` into `folder`."""
    for member, blocks in read_archive(release).items():
        if member.name.startswith(prefixes):
            path = folder / member.name
            path.parent.mkdir(parents=True, exist_ok=True)
            if member.isdir():
                path.mkdir(exist_ok=True)
            else:
                write_sparse(path, blocks, member.size)
            path.chmod(member.mode)
    return folder

"""Writes unpacked layers as an ext4 file system, with e2fsprogs and without root.

mke2fs copies a folder in which the user owns every file. debugfs then sets the true owners and
modes. Its commands name inodes by number, so no text from the image can become a command.
"""

import mmap
import os
import re
import shutil
import subprocess
from collections.abc import Iterable, Iterator
from pathlib import Path

from lab.oci.layers import UnpackedLayers
from lab.oci.tree import IMPLIED_FOLDER, Attributes, BadImage, Tree
from linux_image import recipe

INSTALL = "install the package e2fsprogs"
FREE_BYTES = 256 << 20
"""The least room that a program has for its data."""

_MIB = 1 << 20
_JOURNAL_MIB = 16
_BLOCK_BYTES = 4096
_INODE_BYTES = 256
_BYTES_PER_INODE = 16384
_OVERHEAD = 1.04
"""For bitmaps, group descriptors and the 2 % that the kernel keeps back."""

_ROOT_INODE = 2
_LISTED = re.compile(rb"/(\d+)/\d+/-?\d+/-?\d+/([^/]*)/\d*/\n")
"""An entry of `ls -p`. A name can have any character except the slash."""


def find_tool(name: str) -> str | None:
    """Look in sbin too, which an ordinary user's PATH may lack."""
    return shutil.which(name) or shutil.which(name, path="/usr/sbin:/sbin")


def write_file_system(layers: UnpackedLayers, scratch: Path, disk: Path) -> None:
    """Take the files' data out of `layers`. Raises `BadImage` or OSError."""
    root = scratch / "root"
    data_bytes, entries = _lay_out(layers, root)
    inodes = entries + (data_bytes + FREE_BYTES) // _BYTES_PER_INODE
    needed = data_bytes + FREE_BYTES + inodes * _INODE_BYTES + _JOURNAL_MIB * _MIB
    with disk.open("xb") as file:
        file.truncate((int(needed * _OVERHEAD) // _MIB + 1) * _MIB)
    # The host's own defaults may have features that the guest's kernel lacks.
    (scratch / "mke2fs.conf").write_text(recipe.TEXT_FILES["etc/mke2fs.conf"])
    options = [
        *("-q", "-F", "-t", "ext4", "-T", "ext4", "-m", "0", "-N", str(inodes)),
        *("-J", f"size={_JOURNAL_MIB}"),
        *("-E", "lazy_itable_init=1,lazy_journal_init=1,no_copy_xattrs"),
    ]
    relative_disk = os.path.relpath(disk, scratch)  # the tools read a ? in a path as an option
    _run("mke2fs", [*options, "-d", root.name, relative_disk], scratch)
    changes = scratch / "changes"
    _write_lines(changes, _attribute_commands(layers.tree, scratch, relative_disk))
    _run("debugfs", ["-w", "-f", changes.name, relative_disk], scratch)


def _lay_out(layers: UnpackedLayers, root: Path) -> tuple[int, int]:
    """Create the tree under `root`, and return the bytes that it needs and its entries.

    Each path is new, and lies in a folder that was made here. So no link is ever followed.
    """
    root.mkdir()
    data_bytes = 0
    entries = 0
    first_paths: dict[int, str] = {}
    for name, entry in layers.tree.walk():
        path = f"{root}/{name}"  # a Path would intern every name
        size = _BLOCK_BYTES
        if isinstance(entry.content, dict):
            os.mkdir(path)  # noqa: PTH102
            size += sum(2 * len(child) + 16 for child in entry.content)
        elif isinstance(entry.content, str):
            os.symlink(entry.content, path)  # noqa: PTH211
        elif entry.content is None:
            os.mkfifo(path)
        elif entry.content in first_paths:
            os.link(first_paths[entry.content], path)
            size = 0
        else:
            # Moved, because mke2fs searches a list of all files that have several links.
            data = layers.data_path(entry.content)
            size = data.stat().st_size
            data.rename(path)
            first_paths[entry.content] = path
        data_bytes += size + -size % _BLOCK_BYTES
        entries += 1
    for name, entry in layers.tree.walk():  # afterwards, as a new entry changes its folder's time
        modified_s = entry.attributes.modified_s
        os.utime(f"{root}/{name}", (modified_s, modified_s), follow_symlinks=False)
    return data_bytes, entries


def _attribute_commands(tree: Tree, scratch: Path, disk: str) -> Iterator[str]:
    for inode, attributes in _inodes(tree, scratch, disk):
        yield f"sif <{inode}> mode 0{attributes.mode:o}"
        yield f"sif <{inode}> uid {attributes.uid}"
        yield f"sif <{inode}> gid {attributes.gid}"
        if attributes.capabilities:
            (scratch / f"capabilities-{inode}").write_bytes(attributes.capabilities)
            yield f"ea_set -f capabilities-{inode} <{inode}> security.capability"


def _inodes(tree: Tree, scratch: Path, disk: str) -> Iterator[tuple[int, Attributes]]:
    """Yield the inode of each entry, by listing the folders one level at a time."""
    yield _ROOT_INODE, IMPLIED_FOLDER
    level = {_ROOT_INODE: tree.root}
    while level:
        _write_lines(scratch / "listing", (f"ls -p <{inode}>" for inode in level))
        output = _run("debugfs", ["-f", "listing", disk], scratch)
        unlisted = sum(map(len, level.values()))
        below = {}
        with output.open("rb") as file:
            listing = mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ)
        for match in _LISTED.finditer(listing):
            inode = int(match[1])
            name = os.fsdecode(match[2])
            if name == ".":  # each folder's first entry
                folder = level[inode]
            elif inode and (entry := folder.get(name)):
                unlisted -= 1
                yield inode, entry.attributes
                if isinstance(entry.content, dict):
                    below[inode] = entry.content
        if unlisted:
            raise BadImage(f"mke2fs has left out {unlisted} files: upgrade e2fsprogs")
        level = below


def _write_lines(path: Path, lines: Iterable[str]) -> None:
    with path.open("w", encoding="ascii") as file:
        file.writelines(f"{line}\n" for line in lines)


def _run(tool: str, arguments: list[str], scratch: Path) -> Path:
    """Run a tool in `scratch`, and return the file with its output."""
    program = find_tool(tool)
    if program is None:
        raise BadImage(f"{tool} is missing: {INSTALL}")
    output = scratch / "output"
    output.unlink(missing_ok=True)
    with output.open("wb") as file:
        done = subprocess.run(
            [program, *arguments],
            cwd=scratch,
            env={"MKE2FS_CONFIG": "mke2fs.conf", "DEBUGFS_PAGER": "__none__"},
            stdin=subprocess.DEVNULL,
            stdout=file,
            stderr=subprocess.PIPE,
            check=False,
        )
    errors = done.stderr.decode(errors="replace").splitlines()
    if done.returncode and b"Ext2 file too big" in done.stderr:
        raise BadImage(
            f"{tool} cannot write one of its files, as in e2fsprogs 1.47.3 from 2 GiB on: "
            "install another version of e2fsprogs, or split the file"
        )
    # debugfs prints its version there, and exits with 0 even if a command has failed.
    if done.returncode or (tool == "debugfs" and len(errors) > 1):
        raise BadImage(
            f"{tool} failed ({' '.join(errors[:3])[:400]!r}): check the free space in "
            f"{scratch.parent}"
        )
    return output

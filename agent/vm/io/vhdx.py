"""Converts between VHD and VHDX with qemu-img, for exports and imports."""

import asyncio
import shutil
import subprocess
import textwrap
from collections.abc import Callable
from pathlib import Path

from agent.vm.io import vhdx_headers
from protocol.advice import advise
from protocol.errors import Refused
from protocol.io.disk_image import refuse_differencing
from protocol.names import VhdKind

CANCEL_CHECK_S = 0.25
COMPLAINT_CHARS_MAX = 600


def require_qemu_img(subject: str) -> str:
    """Return the program's path. Raises `Refused` if this node does not have it."""
    if program := shutil.which("qemu-img"):
        return program
    raise Refused(
        f"{subject} is a VHDX, which needs qemu-img on the node: install the package qemu-utils, "
        f"or use a .vhd copy of the disk (`{advise('vhd convert', 'PATH', 'NEW_PATH')}` makes one "
        "of a disk of the lab)."
    )


async def to_vhdx(vhd: Path, vhdx: Path, kind: VhdKind, check_wanted: Callable[[], None]) -> None:
    options = ["-f", "vpc", "-O", "vhdx", "-o", f"subformat={kind.value}"]
    if complaint := await asyncio.to_thread(_convert, vhd, vhdx, options, check_wanted):
        raise Refused(f"{vhdx.name} could not be written: {complaint}")


async def from_vhdx(vhdx: Path, vhd: Path, name: str, check_wanted: Callable[[], None]) -> None:
    """Write a dynamic VHD of exactly the same size. Errors call the VHDX `name`."""
    await asyncio.to_thread(_from_vhdx, vhdx, vhd, name, check_wanted)


def _from_vhdx(vhdx: Path, vhd: Path, name: str, check_wanted: Callable[[], None]) -> None:
    if not vhdx.is_file():
        raise Refused(f"{name} is not a regular file.")
    if vhdx_headers.has_parent(vhdx):
        refuse_differencing(name)
    options = ["-f", "vhdx", "-O", "vpc", "-o", "subformat=dynamic,force_size=on"]
    complaint = _convert(vhdx, vhd, options, check_wanted)
    if complaint and vhdx_headers.has_log(vhdx):  # an empty log is no obstacle
        raise Refused(
            f"{name} was not closed cleanly, and its log must be replayed: mount it once on "
            "Windows, or run `qemu-img check -r all` on it."
        )
    if complaint:
        raise Refused(f"{name} could not be read as a VHDX: {complaint}")


def _convert(
    source: Path, target: Path, options: list[str], check_wanted: Callable[[], None]
) -> str | None:
    """Run qemu-img until it ends or `check_wanted` raises. Return its complaint if it fails."""
    paths = str(source.absolute()), str(target.absolute())  # never taken for options or protocols
    command = [require_qemu_img(source.name), "convert", "-t", "writeback", *options, *paths]
    target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    with subprocess.Popen(
        command, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, errors="replace", umask=0o077
    ) as process:
        try:
            while (complaint := _wait(process)) is None:
                check_wanted()
        finally:
            process.kill()
    if not process.returncode:
        return None
    for path in paths:  # a script knows its files by other paths
        complaint = complaint.replace(path, Path(path).name)
    summary = textwrap.shorten(complaint, COMPLAINT_CHARS_MAX)
    return summary or f"qemu-img ended with status {process.returncode}"


def _wait(process: subprocess.Popen[str]) -> str | None:
    try:
        return process.communicate(timeout=CANCEL_CHECK_S)[1]
    except subprocess.TimeoutExpired:
        return None

"""The metadata of a VM's saved state."""

import json
from dataclasses import dataclass
from typing import Any

from protocol.advice import advise
from protocol.errors import Refused
from protocol.formats import SAVED_STATE_FORMAT, check_format
from protocol.json_text import parse_json
from protocol.names import Epoch, VmName, VmSpec
from protocol.vm_files import hardware_digest


@dataclass(frozen=True, slots=True)
class SavedLayout:
    """What the metadata says of the memory file.

    `runs`: the number of runs in its table of pages. None if it has every page and no table, which
    is format 1 and has the dense digest.
    """

    digest: bytes
    runs: int | None = None


def format_metadata(spec: VmSpec, epoch: Epoch, digest: bytes, runs: int | None = None) -> str:
    version, layout = (1, {}) if runs is None else (SAVED_STATE_FORMAT, {"runs": runs})
    data = {"format": version, "epoch": epoch, "seed": spec.seed, "digest": digest.hex()}
    settings = {"memory_bytes": spec.memory_bytes, "hardware": hardware_digest(spec)}
    return json.dumps({**data, **settings, **layout}, indent=1)


def parse_metadata(text: str | None, vm: VmName) -> Any:
    """Parse the metadata. Raises `Refused` if it is missing, not JSON or of a newer format."""
    if not text:
        raise Refused(f"The saved state of {vm} is missing or incomplete.")
    try:
        data = parse_json(text)
    except ValueError as error:
        raise Refused(f"The saved state of {vm} has damaged metadata: {error!r}.") from error
    check_format(data, f"The saved state of {vm}", SAVED_STATE_FORMAT)
    return data


def expected_layout(text: str | None, vm: VmName, spec: VmSpec) -> SavedLayout:
    """Return the digest and layout of the memory file from the metadata `text`.

    Raises `Refused` if it is missing, damaged, of a newer format or not from this VM's last save.
    """
    assert spec.saved is not None, vm
    data = parse_metadata(text, vm)
    try:
        identity = data["epoch"], data["seed"]
        memory_bytes = data["memory_bytes"]
        digest = bytes.fromhex(data["digest"])
        runs = None if data.get("format", 1) == 1 else data["runs"]
        if runs is not None and (type(runs) is not int or not 0 <= runs <= spec.pages):
            raise ValueError(f"{runs!r} runs")
    except (ValueError, KeyError, TypeError) as error:
        raise Refused(f"The saved state of {vm} has damaged metadata: {error!r}.") from error
    command = advise("vm discard-state", vm)
    remedy = f"`{command}` gives up its memory, and lets the VM boot from its disks."
    if identity != (spec.saved.epoch, spec.seed):
        raise Refused(f"The saved state on disk is not from the last save of {vm}. {remedy}")
    if memory_bytes != spec.memory_bytes:
        raise Refused(
            f"The saved state of {vm} has {memory_bytes} bytes of memory, but the VM now has "
            f"{spec.memory_bytes}. {remedy}"
        )
    return SavedLayout(digest, runs)

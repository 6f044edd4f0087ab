"""What a kept lab depends on. An entry is used only while each of its conditions is unchanged.

Conditions are digests or versions by a name, which is also how a message speaks of them.
"""

import hashlib
import json
import os
import re
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from agent.vm.qemu.io.probe import find_qemu
from lab.cache.archive import digest_file
from lab.topology.topology import Topology, dump_topology
from linux_image.io.cache import require_image
from linux_image.recipe import ImageError
from protocol.version import VERSION

GUEST_IMAGE = "the Linux guest image"
QEMU = "QEMU"
PROCESSOR = "the machine's processor"
FILE_PREFIX = "the file "
MISSING = "missing"
CPU_INFO = Path("/proc/cpuinfo")


@dataclass(frozen=True, slots=True, kw_only=True)
class SetUp:
    """What the test's process knows of a set-up function before it has run."""

    name: str
    folder: str
    """That of its source file."""

    code: str
    files: Sequence[str]
    """The files that its constants name. Their content counts, and their paths do not."""

    key: str
    """The user's addition."""


class Conditions:
    """The present value of each condition. Each is found once, and only if it is asked for."""

    def __init__(self, set_up: SetUp, topology: Topology, fabric: str) -> None:
        self._folder = Path(set_up.folder)
        self._digests: dict[Path, str] = {}
        named = [self._digest(Path(file)) for file in set_up.files]
        self._named = set(named)
        settings = yaml.safe_load(dump_topology(topology.with_name("kept")))
        self._values = {
            "hvlab's release": VERSION,
            "the fabric": fabric,
            "the topology": _digest_json(self._with_contents(settings)),
            "the set-up's code": set_up.code,
            "a file that the set-up's code names": _digest_json(named),
            "the cache_key": set_up.key,
        }
        self._common = tuple(self._values)
        self._uses_kvm = topology.accelerator == "kvm"

    def of_new_entry(self, inputs: Sequence[str], *, has_linux: bool) -> dict[str, str]:
        """`inputs` are the files that the set-up has read, or has given to the lab."""
        names = list(self._common)
        if has_linux:
            names += [GUEST_IMAGE, QEMU, *([PROCESSOR] if self._uses_kvm else [])]
        for file in inputs:
            if self._digest(self._folder / file) not in self._named - {MISSING}:
                names.append(FILE_PREFIX + file)
        return {name: self._value(name) for name in names}

    def find_changed(self, stored: Mapping[str, str]) -> str | None:
        """Return the first condition that differs. A file that is gone cannot be compared."""
        for name in dict.fromkeys((*self._common, *stored)):
            if self._value(name) == MISSING or self._value(name) != stored.get(name):
                return name
        return None

    def _value(self, name: str) -> str:
        if name.startswith(FILE_PREFIX):
            return self._digest(self._folder / name.removeprefix(FILE_PREFIX))
        if name not in self._values:
            reader = _READERS.get(name)
            self._values[name] = reader() if reader else MISSING
        return self._values[name]

    def _digest(self, path: Path) -> str:
        """A file's mode counts too, because a VM's `files` keep whether they can be executed."""
        if path not in self._digests:
            try:
                if path.is_dir():
                    parts = {child.name: self._digest(child) for child in path.iterdir()}
                    self._digests[path] = _digest_json(parts)
                else:
                    is_executable = bool(path.stat().st_mode & 0o100)
                    self._digests[path] = f"{digest_file(path)}-{is_executable:d}"
            except OSError:
                self._digests[path] = MISSING
        return self._digests[path]

    def _with_contents(self, value: Any) -> Any:
        """Replace each path of a file, also one in a workload's options, by its digest."""
        if isinstance(value, dict):
            return {key: self._with_contents(item) for key, item in value.items()}
        if isinstance(value, list):
            return [self._with_contents(item) for item in value]
        if not isinstance(value, str):
            return value
        parts = [value] if _is_file(value) else re.split("([:,=])", value)
        return [self._digest(Path(part)) if _is_file(part) else part for part in parts]


def _is_file(text: str) -> bool:
    return text.startswith("/") and os.path.isfile(text)  # noqa: PTH113 - it raises for no text


def _digest_json(value: object) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True, default=str).encode()).hexdigest()


def _read_guest_image() -> str:
    try:
        return require_image().digest
    except ImageError:
        return MISSING


def _read_qemu() -> str:
    if (program := find_qemu()) is None:
        return MISSING
    printed = subprocess.run([program, "-version"], capture_output=True, check=False).stdout
    return printed.decode(errors="replace").partition("\n")[0]


def _read_processor() -> str:
    lines = CPU_INFO.read_text(encoding="ascii").splitlines()
    return _digest_json(sorted({line for line in lines if line.startswith(("model", "flags"))}))


_READERS = {GUEST_IMAGE: _read_guest_image, QEMU: _read_qemu, PROCESSOR: _read_processor}

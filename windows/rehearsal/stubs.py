"""Commands and modules that the user defines in place of those that hvlab does not emulate."""

import json
import os
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from cli.errors import UsageError
from windows.rehearsal.subject import Subject, load_script

NAME = re.compile(r"\w[\w.-]*")
"""What can be written into PowerShell code, and be a folder's name, as it is."""

MANIFEST = "@{ ModuleVersion = '9999.0' }"
"""It meets any minimum version that a script requires."""


@dataclass(frozen=True, slots=True)
class Stub:
    kind: Literal["command", "module"]
    name: str

    @property
    def key(self) -> tuple[str, str]:
        """As in Stubs.cs, a stub also stands for the name with a folder, a module or ".exe"."""
        return self.kind, self.short_name.lower().removesuffix(".exe")

    @property
    def short_name(self) -> str:
        return re.split(r"[\\/]", self.name)[-1]

    def __str__(self) -> str:
        return self.name if self.kind == "command" else f"module {self.name}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Stubs:
    files: Sequence[str] = ()
    """Absolute paths."""

    defined: Sequence[Stub] = ()

    def has(self, stub: Stub) -> bool:
        return any(stub.key == own.key for own in self.defined)

    def install(self, folder: Path) -> dict[str, str]:
        """Write an empty module into `folder` for each, and return the variables for pwsh."""
        for stub in self.defined:
            if stub.kind == "module" and NAME.fullmatch(stub.name):
                (folder / stub.name).mkdir(exist_ok=True)
                (folder / stub.name / f"{stub.name}.psd1").write_text(MANIFEST, encoding="ascii")
        commands = [stub.name for stub in self.defined if stub.kind == "command"]
        module_path = filter(None, [str(folder), os.environ.get("PSModulePath")])  # noqa: SIM112
        return {
            "HVLAB_STUBS": json.dumps({"files": self.files, "commands": commands}),
            "PSModulePath": os.pathsep.join(module_path),
        }


def load_stub_file(name: str) -> Subject:
    if not name.lower().endswith(".ps1"):
        raise UsageError(f"--stubs: expected a PowerShell script whose name ends in .ps1: {name}")
    return load_script(name, (), what="the stub file")


def draft_stub_file(missing: Iterable[Stub], stubs: Stubs) -> str:
    """Return PowerShell code that defines what is missing, or "" if nothing is."""
    lines: dict[tuple[str, str], str] = {}
    for stub in missing:
        if stubs.has(stub) or not NAME.fullmatch(name := stub.short_name):
            continue
        is_module = stub.kind == "module"
        line = f"New-Module -Name {name} {{ }}" if is_module else f"function {name} {{ }}"
        lines.setdefault(stub.key, line)
    return "\n".join(lines.values())

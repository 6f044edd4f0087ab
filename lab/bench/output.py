"""The results of one `hvlab bench`, and the files to which they are saved as they come."""

import itertools
import json
import os
import shlex
import sys
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from cli.errors import UsageError
from lab.bench.benchmark import PartResult
from lab.bench.experiment.identity import installed_versions
from lab.bench.experiment.machine_features import machine_features
from lab.bench.page import as_html
from lab.common.errors import LabError
from lab.report.page import Machine


def unused_files(stem: str) -> tuple[Path, Path]:
    """Return STEM.html and STEM.json, with a number if either exists."""
    stems = itertools.chain([stem], (f"{stem}-{number}" for number in itertools.count(2)))
    pairs = ((Path(f"{name}.html"), Path(f"{name}.json")) for name in stems)
    return next(pair for pair in pairs if not any(map(os.path.lexists, pair)))


@dataclass(kw_only=True)
class Output:
    selected: Sequence[str]
    memory_bytes: int
    rounds: int
    html_file: Path | None
    json_file: Path | None
    results: dict[str, PartResult] = field(default_factory=dict)
    busy: list[str] = field(default_factory=list)
    """The benchmarks before or after which the machine was busy."""

    unfinished: str = ""
    machine: Machine = field(default_factory=Machine.current)
    versions: dict[str, str] = field(default_factory=installed_versions)

    @property
    def files(self) -> list[Path]:
        return [file for file in (self.html_file, self.json_file) if file]

    def check_writable(self) -> None:
        for file in self.files:
            if file.is_dir() or not os.access(file if file.exists() else file.parent, os.W_OK):
                raise UsageError(
                    f"cannot write {file}: give --html and --json-file files in a writable folder"
                )

    def warnings(self) -> list[str]:
        lines = []
        if self.busy:
            lines.append(
                f"The machine was too busy for {', '.join(self.busy)}, so times may be too long. "
                "Measure again when it is quiet."
            )
        if self.unfinished:
            lines.append(f"{self.unfinished} has not finished.")
        return lines

    def as_data(self) -> dict[str, Any]:
        data: dict[str, Any] = {
            "memory_bytes": self.memory_bytes,
            "rounds": self.rounds,
            "machine": str(self.machine),
            "features": machine_features(),
            "command": shlex.join(sys.argv),
            "versions": self.versions,
            "machine_busy": self.busy,
            "unfinished": self.unfinished or None,
            "failures": {name: part.failure for name, part in self.results.items() if part.failure},
            "evidence": {
                name: [each.as_data() for each in part.evidence]
                for name, part in self.results.items()
            },
        }
        for name, result in self.results.items():
            data[name.replace("-", "_")] = result.data
        return data

    def save(self, *, is_final: bool) -> None:
        """Write the files. A pipe or a device cannot be rewritten, and gets only the last state."""
        command = shlex.join(["hvlab", *sys.argv[1:]])
        for file in reversed(self.files):  # the figures first
            if not is_final and file.exists() and not file.is_file():
                continue
            if file == self.json_file:
                text = json.dumps(self.as_data(), indent=2)
            else:
                text = as_html(self.selected, self.results, self.machine, command, self.warnings())
            try:
                file.write_text(text, "utf-8", "replace")
            except OSError as error:
                raise LabError(f"cannot write {file}: {error.strerror}") from error

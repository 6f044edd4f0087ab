"""Keeps the evidence of a lab whose fixture has failed, which stops the lab before its report."""

import contextlib
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from hvlab._plugin.lab_uses import new_folder, remember_folders
from hvlab._plugin.verdicts import PENDING_SECTIONS, save_logs
from hvlab.errors import is_expected
from hvlab.lab._failure_report import sections
from hvlab.lab._lifetime import FAILURE_LISTENERS, Lifetime

__tracebackhide__ = is_expected


@contextlib.contextmanager
def keeping_evidence(request: pytest.FixtureRequest) -> Iterator[None]:
    """Wrap the set-up of a fixture. If it handles its lab's failure itself, nothing is kept."""
    evidence: list[tuple[str, str]] = []
    logs: dict[str, Path] = {}
    with contextlib.ExitStack() as stack:

        def collect(lab: Lifetime) -> None:
            if lab.connection.is_external or lab.connection.has_logs:
                evidence.extend(sections(lab))
            if lab.connection.has_logs:
                scratch = stack.enter_context(tempfile.TemporaryDirectory())
                logs[lab.connection.name] = save_logs(lab, Path(scratch))

        FAILURE_LISTENERS.append(collect)
        stack.callback(FAILURE_LISTENERS.remove, collect)
        try:
            yield
        except BaseException:
            for name, folder in logs.items():
                remember_folders(request)
                saved = shutil.move(folder, new_folder(request.config, name))
                evidence.append((f"logs of {name}", f"saved in {saved}"))
            request.config.stash.setdefault(PENDING_SECTIONS, []).extend(evidence)
            raise

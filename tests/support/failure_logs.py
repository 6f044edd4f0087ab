"""A plugin that puts the logs and consoles of a live test's labs into its failure report.

CI keeps only a run's output. A test often removes its lab before pytest reports the failure, so
each way of removing one first links the files into a folder that lasts until the next test.
"""

import contextlib
import functools
import os
import shutil
import time
from pathlib import Path

import pytest

from agent.vm.qemu.io.console_log import LOGS_FOLDER as CONSOLES
from hvlab.lab import Lab
from hvlab.lab._lifetime import OPEN
from lab.process.home import Home

ATTACHED = pytest.StashKey[list[Path]]()
"""What a test has appended to the fixture `failure_logs`."""

LINES = 200
FILE_TIME_LAG_S = 1.0
"""A file's time comes from a coarser clock than `time.time`."""

_kept_folder: Path | None = None
"""Set while a live test runs."""


def keep_files(files):
    """A link outlasts the file's removal, and also has what is written to it later."""
    if _kept_folder is None:
        return
    for file in files:
        kept = _kept_folder / file.relative_to(file.anchor)
        with contextlib.suppress(OSError):  # linked already, or rotated meanwhile
            kept.parent.mkdir(parents=True, exist_ok=True)
            os.link(file, kept)


def keep_lab(lab_folder):
    keep_files((*lab_folder.glob("logs/**/*.log"), *lab_folder.glob(f"{CONSOLES}/*")))


def keep_home(root):
    for lab_folder in Path(root).glob("labs/*"):
        keep_lab(lab_folder)


def keeping_logs(method, folder_of):
    @functools.wraps(method)
    def wrapper(*args):
        keep_lab(folder_of(*args))
        return method(*args)

    return wrapper


def temporary_folder(item):
    return item.config._tmp_path_factory.getbasetemp()


def tail(file):
    try:
        return "\n".join(file.read_text(errors="replace").splitlines()[-LINES:])
    except OSError as error:
        return f"({error.strerror})"


class FailureLogs:
    def __init__(self):
        self._began_at = 0.0
        self._patches = pytest.MonkeyPatch()
        self._patches.setattr(Home, "remove", keeping_logs(Home.remove, Home.folder))
        self._patches.setattr(Lab, "_stop", keeping_logs(Lab._stop, lambda lab: lab.logs.parent))

    def pytest_unconfigure(self):
        self._patches.undo()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item):
        global _kept_folder
        if not item.get_closest_marker("live"):
            return (yield)
        self._began_at = time.time() - FILE_TIME_LAG_S
        _kept_folder = temporary_folder(item) / "kept-logs"
        try:
            return (yield)
        finally:
            shutil.rmtree(_kept_folder, ignore_errors=True)
            _kept_folder = None

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self, item):
        """Attach the logs before the fixtures delete them."""
        report = yield
        if report.failed:
            files = {str(file): file for file in self._attached(item) if file.exists()}
            if _kept_folder is not None:
                files |= self._files_of_labs(item)
            report.sections.extend((name, tail(file)) for name, file in files.items())
        return report

    def _attached(self, item):
        for path in item.stash.get(ATTACHED, []):
            yield from sorted(path.rglob("*.log")) if path.is_dir() else [path]

    def _files_of_labs(self, item):
        """Return the files of the labs that have run during this test, by their original paths."""
        for lab in OPEN:
            keep_lab(lab.connection.logs.parent)
        for logs in filter(self._has_run, list(temporary_folder(item).glob("**/labs/*/logs"))):
            if not logs.is_relative_to(_kept_folder):
                keep_lab(logs.parent)
        for logs in filter(self._has_run, list(temporary_folder(item).glob("**/failed/*"))):
            keep_files(logs.glob("*.log"))  # of a lab that did not start
        kept = sorted(file for file in _kept_folder.rglob("*") if file.is_file())
        return {f"/{file.relative_to(_kept_folder)}": file for file in kept}

    def _has_run(self, logs):
        with contextlib.suppress(OSError):
            return any(file.stat().st_mtime >= self._began_at for file in logs.iterdir())
        return False

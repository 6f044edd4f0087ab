"""Skip tests that need a program this machine lacks. In CI, conftest.py makes a skip fail."""

import os
import shutil

import pytest


def is_installed(program: str) -> bool:
    path = f"{os.environ.get('PATH', os.defpath)}:/usr/sbin:/sbin"
    return shutil.which(program, path=path) is not None


def _reason(program: str, package: str) -> str:
    return f"{program} is not installed (Debian package {package})"


def needs_program(program: str, package: str) -> pytest.MarkDecorator:
    """Return a mark that skips a test unless `program` is installed."""
    return pytest.mark.skipif(not is_installed(program), reason=_reason(program, package))


def skip_without(program: str, package: str) -> None:
    """Like `needs_program`, for fixtures and helpers."""
    if not is_installed(program):
        pytest.skip(_reason(program, package))

"""`make compose-down` deletes volumes only with consent. A script stands in for Docker."""

import os

import pytest

from tests.support.forked_commands import run_module

DOCKER = """#!/bin/sh
case "$2" in
    ls) echo "the-$1" ;;
    rm) echo "$1" >> "$(dirname "$0")/removed" ;;
    stop) echo saved >> "$(dirname "$0")/removed" ;;
esac
"""


@pytest.mark.parametrize(
    ("options", "exit_code", "removed"),
    [
        ([], 2, []),
        (["--keep"], 0, ["saved", "container", "network"]),
        (["--yes"], 0, ["container", "network", "volume"]),
    ],
)
def test_volumes_are_deleted_only_with_yes(tmp_path, options, exit_code, removed):
    (tmp_path / "docker").write_text(DOCKER)
    (tmp_path / "docker").chmod(0o755)
    (tmp_path / "removed").touch()
    env = {**os.environ, "PATH": f"{tmp_path}:{os.environ['PATH']}"}

    done = run_module("lab.containers", "down", *options, env=env)

    assert done.returncode == exit_code, done.stderr
    assert (tmp_path / "removed").read_text().split() == removed

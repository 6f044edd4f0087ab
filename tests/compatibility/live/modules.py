"""The `python -m` commands that the docs, the Makefile and the compose files name."""

import re
import subprocess
import sys

from tests.compatibility.live.batch import environment

WITH_HELP = (
    "agent",
    "cli",
    "coordinator",
    "coordinator backup",
    "coordinator restore",
    "lab",
    "lab.containers build",
    "lab.containers demo",
    "lab.containers down",
    "lab.containers test",
    "lab.containers up",
    "san",
)
WITHOUT_HELP = (
    "windows.pwsh.io.build",
    "lab.deploy.pwsh.install",
    "lab.containers.console_service",
    "lab.containers.edited_topology",
    "lab.containers.folder_owner",
    "lab.containers.folder_service",
    "lab.containers.stores",
    "lab.containers.supervisor",
    "lab.containers.vm_proxy",
    "linux_image.io.cache",
    "tests.fuzz.__main__",
    "tests.guide.__main__",
    "tests.hunting",
)
"""These would start their work, so the test only checks that they exist."""

FLAG = re.compile(r"--[a-z][a-z-]*")
CHOICES = re.compile(r"(--[a-z][a-z-]*) \{([^}]*)\}")


def help_lines(command, folder):
    """Yield the flags that `--help` mentions, and the choices that it lists for them."""
    text = subprocess.run(
        [sys.executable, "-m", *command.split(), "--help"],
        capture_output=True,
        text=True,
        check=True,
        cwd=folder,
        env={**environment(folder), "COLUMNS": "1000", "TERM": "dumb"},
    ).stdout
    yield from (f"{command}: {flag}" for flag in FLAG.findall(text))
    for flag, choices in CHOICES.findall(text):
        yield from (f"{command}: {flag} accepts {choice}" for choice in choices.split(","))

"""What a script finds around the cluster: the user's stubs, and a network or none."""

import contextlib
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

from lab.common.errors import LabError
from lab.net.netns.offline import can_be_offline, leave_network
from lab.windows.rehearsal.stubs import Stub, Stubs
from lab.windows.rehearsal.subject import Subject, outside_commands

OFFLINE_VARIABLE = "HVLAB_OFFLINE"
OFFLINE_NOTE = (
    "Offline: PowerShell's mail and web requests are recorded instead of being sent, and the labs "
    "have no network."
)


class CannotRunOffline(LabError):
    """This machine cannot keep a script away from the network."""

    def __init__(self) -> None:
        super().__init__(
            "a rehearsal runs the script without a network, but this machine allows no user "
            "namespace for that: allow them (see hvlab doctor), rehearse in a container with "
            "compose/run.yaml, or pass --online to let every run reach the real network"
        )


def check_offline() -> None:
    if not can_be_offline():
        raise CannotRunOffline


@contextlib.contextmanager
def offline() -> Iterator[None]:
    """Cut off this process, from which every lab, WinRM endpoint and script inherits.

    Enter it before any thread or fork server starts. The process does not get its network back.
    """
    if not leave_network():
        raise CannotRunOffline
    with _environment({OFFLINE_VARIABLE: "1"}):
        yield


@contextlib.contextmanager
def installed(stubs: Stubs) -> Iterator[None]:
    """Have every PowerShell that descends from this process load the stubs."""
    with contextlib.ExitStack() as stack:
        if stubs.files:
            folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="hvlab-stubs-"))
            stack.enter_context(_environment(stubs.install(Path(folder))))
        yield


@contextlib.contextmanager
def _environment(variables: dict[str, str]) -> Iterator[None]:
    previous = {name: os.environ[name] for name in variables if name in os.environ}
    os.environ.update(variables)
    try:
        yield
    finally:
        for name in variables:
            del os.environ[name]
        os.environ.update(previous)


def describe_outside_commands(subject: Subject, stubs: Stubs) -> list[str]:
    """Name each command that may reach outside the lab and has no stub, with its first line."""
    return [
        f"{name} (line {line})" if file is subject else f"{name} ({Path(file.path).name}:{line})"
        for file in (subject, *subject.loaded)
        for name, line in outside_commands(file).items()
        if not stubs.has(Stub("command", name))
    ]

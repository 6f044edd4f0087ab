"""What a script finds around the cluster: the user's stubs, and a network or none."""

import contextlib
import enum
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

from lab.net.netns.offline import leave_network
from lab.windows.rehearsal.stubs import Stub, Stubs
from lab.windows.rehearsal.subject import Subject, outside_commands

OFFLINE_VARIABLE = "HVLAB_OFFLINE"


class Network(enum.Enum):
    ONLINE = "online"
    RECORDED = "recorded"
    """PowerShell's mail and web requests are recorded, but other connections are real."""

    ISOLATED = "isolated"

    @property
    def note(self) -> str:
        recorded = "Offline: PowerShell's mail and web requests are recorded instead of being sent"
        return {
            Network.ONLINE: "",
            Network.RECORDED: f"{recorded}. Other programs and connections still reach the "
            "network, because this machine allows no user namespace (see hvlab doctor).",
            Network.ISOLATED: f"{recorded}, and the labs have no network.",
        }[self]


@contextlib.contextmanager
def surroundings(stubs: Stubs, *, is_offline: bool) -> Iterator[Network]:
    """Set up this process, from which every lab, WinRM endpoint and script inherits.

    Enter it before any thread or fork server starts. The process does not get its network back.
    """
    with contextlib.ExitStack() as stack:
        if stubs.files:
            folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="hvlab-stubs-"))
            stack.enter_context(_environment(stubs.install(Path(folder))))
        network = Network.ONLINE
        if is_offline:
            stack.enter_context(_environment({OFFLINE_VARIABLE: "1"}))
            network = Network.ISOLATED if leave_network() else Network.RECORDED
        yield network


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

"""Runs the host's commands that need a lab's processes in the console of a Compose lab.

`docker exec` passes no signal on. So the host closes the command's input instead, also by dying,
and `lab.containers.forwarded` takes that for Ctrl-C.
"""

import contextlib
import itertools
import shutil
import signal
import subprocess
from collections.abc import Sequence

from lab.commands.labs import compose_lab_at, lab_at
from lab.process.interrupts import TERMINATION_SIGNALS

COMMANDS = (["fault"], ["client"], ["logs"], ["network", "probe"])
LOCAL_OPTIONS = frozenset({"--name", "--help", "-h", "--list"})


def needs_default_lab(args: Sequence[str]) -> bool:
    own = list(itertools.takewhile(lambda word: word != "--", args))
    if any(word.partition("=")[0] in LOCAL_OPTIONS for word in own):
        return False
    return any(own[: len(command)] == command for command in COMMANDS)


def console_at(api: str) -> str | None:
    """Return the console's container, if this is the published API of a Compose lab."""
    if not api or lab_at(api) or shutil.which("docker") is None:
        return None
    from hvlab.io.site import find_console  # deferred: most commands do without it

    with contextlib.suppress(ValueError):  # not a URL
        return find_console(api)
    return None


def no_api_remedy(api: str) -> str:
    """Return what to do if this API does not answer although its lab is here."""
    if not (lab_at(api) or compose_lab_at(api) or console_at(api)):
        return ""
    return "if the coordinator was killed or paused, bring it back with hvlab fault heal --all"


def run_in_console(container: str, args: Sequence[str]) -> int:
    """Return the command's exit code."""
    from hvlab.io.site import Site

    site = Site(container=container)
    columns = shutil.get_terminal_size(fallback=(0, 0)).columns
    argv = site.module("lab.containers.forwarded", str(columns), *args)
    with subprocess.Popen(argv, stdin=subprocess.PIPE, start_new_session=True) as process:
        pipe = process.stdin
        assert pipe is not None
        for number in TERMINATION_SIGNALS:
            signal.signal(number, lambda _signal, _frame: pipe.close())
        return process.wait()

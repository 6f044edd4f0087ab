"""Runs the host's commands that need a lab's processes in the console of a Compose lab.

`docker exec` passes no signal on. So the host closes the command's input instead, also by dying,
and `lab.containers.forwarded` takes that for Ctrl-C.
"""

import contextlib
import functools
import itertools
import json
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Sequence

from lab.commands.labs import compose_lab_at, find_not_applied, lab_at
from lab.deploy.shared_folder import NOT_APPLIED_MARKER, shared_lab
from lab.process.interrupts import TERMINATION_SIGNALS
from protocol.client.io.http import ON_NOT_APPLIED

NOT_APPLIED_WARNING = (
    "warning: the lab runs without some changes of its topology: hvlab status lists them"
)
COMMANDS = (["fault"], ["client"], ["logs"], ["token"], ["network", "probe"])
LOCAL_OPTIONS = frozenset({"--name", "--help", "-h", "--list"})
CONSOLE_TIMEOUT_S = 10.0
CONSOLE_REFRESH_S = 30.0
"""Asking a container is slow, and `status --watch` would do it every second."""


def needs_default_lab(args: Sequence[str]) -> bool:
    own = list(itertools.takewhile(lambda word: word != "--", args))
    if any(word.partition("=")[0] in LOCAL_OPTIONS for word in own):
        return False
    return any(own[: len(command)] == command for command in COMMANDS)


def is_for_named_client(container: str, args: Sequence[str]) -> bool:
    """Return whether the command starts a client's container, which only the host can do."""
    own = list(itertools.takewhile(lambda word: word != "--", args))
    if own[0] != "client":
        return False
    from lab.containers.client_container import find_entry  # deferred: most commands do without it

    if any(word.partition("=")[0] == "--as" for word in own):
        return True
    has_program = len(own) < len(args)
    return has_program and find_entry(container, own[-1]) is not None


def console_at(api: str) -> str | None:
    """Return the console's container, if this is the published API of a Compose lab."""
    if not api or lab_at(api) or shutil.which("docker") is None:
        return None
    from protocol.client.io.site import find_console  # deferred: most commands do without it

    with contextlib.suppress(ValueError):  # not a URL
        return find_console(api)
    return None


def no_api_remedy(api: str) -> str:
    """Return what to do if this API does not answer although its lab is here."""
    if not (lab_at(api) or compose_lab_at(api) or console_at(api)):
        return ""
    return "if the coordinator was killed or paused, bring it back with hvlab fault heal --all"


@functools.cache
def _warn_of_not_applied() -> None:
    print(NOT_APPLIED_WARNING, file=sys.stderr)


def report_not_applied() -> None:
    """Have this command say so, once, if its Compose lab runs without changes of its topology."""
    ON_NOT_APPLIED.set(_warn_of_not_applied)
    if (lab := shared_lab()) is not None and (lab.state_dir / NOT_APPLIED_MARKER).exists():
        _warn_of_not_applied()


def not_applied_at(api: str) -> list[str]:
    """As `find_not_applied`, but also for a Compose lab, once its API has reported such changes."""
    has_warned = _warn_of_not_applied.cache_info().currsize > 0
    if has_warned and not (lab_at(api) or compose_lab_at(api)):
        return _not_applied_in_console(api, time.monotonic() // CONSOLE_REFRESH_S)
    return find_not_applied(api)


@functools.lru_cache(maxsize=1)
def _not_applied_in_console(api: str, _period: float) -> list[str]:
    if container := console_at(api):
        from protocol.client.io.site import Site

        argv = Site(container=container).module("lab", "status", "--json")
        with contextlib.suppress(subprocess.SubprocessError, ValueError):  # as when it is paused
            done = subprocess.run(
                argv, input=b"", capture_output=True, timeout=CONSOLE_TIMEOUT_S, check=True
            )
            return list(json.loads(done.stdout).get("not_applied", ()))
    return []


def run_in_console(container: str, args: Sequence[str]) -> int:
    """Return the command's exit code."""
    from protocol.client.io.site import Site

    site = Site(container=container)
    columns = shutil.get_terminal_size(fallback=(0, 0)).columns
    argv = site.module("lab.containers.forwarded", str(columns), *args)
    with subprocess.Popen(argv, stdin=subprocess.PIPE, start_new_session=True) as process:
        pipe = process.stdin
        assert pipe is not None
        for number in TERMINATION_SIGNALS:
            signal.signal(number, lambda _signal, _frame: pipe.close())
        return process.wait()

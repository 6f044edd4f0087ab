"""Runs a command inside a VM's container, with the user, folder and environment of its program."""

import json
import shlex
from collections.abc import Sequence

from hvlab.errors import Inconclusive, Refused, is_expected
from hvlab.io.command_words import split_command
from hvlab.io.ssh import run_ssh
from hvlab.remoting import CommandResult

__tracebackhide__ = is_expected

COMMAND_BYTES_MAX = 8000
"""The guest's ssh server takes 9,000, which include the script."""

_STATUS = "hvlab-exec-status "
"""Follows the command's stderr, because ssh takes an exit code of 255 for its own."""

# Prints the members of `process` in an OCI config.json, whatever their order, and a closing brace.
# Its inner objects hold no user text. crun ignores the renamed `args`, as it does any unknown key.
PROCESS_FILTER = r"""grep -oE '"process": [{]("([^"\\]|\\.)*"|[^{}"]|[{][^{}]*[}])*[}]' |
    sed 's/"process": {//; s/"args": /"programArgs": /'"""

# It is sent with each command, so that it also works in a guest that an earlier release has booted.
_SCRIPT = rf"""
is_gone() {{ [ -e /run/status ] || [ -e /run/killed ]; }}
until is_gone || crun state program 2>/dev/null | grep -q '"running"'; do sleep 1; done
! is_gone || {{ printf '{_STATUS}none' >&2; exit; }}
printf '{{"args": %s, ' "$arguments" >/run/exec-$$
</run/config.json {PROCESS_FILTER} >>/run/exec-$$
crun --cgroup-manager=disabled exec --process /run/exec-$$ program
printf '{_STATUS}%s;' $? >&2
rm /run/exec-$$
"""


def exec_script(command: str | Sequence[str]) -> str:
    """Return the script for `run_in_program`. Raises ValueError or TypeError."""
    words = split_command(command) if isinstance(command, str) else list(command)
    if not all(isinstance(word, str) for word in words):
        raise TypeError(f"invalid command {command!r}: expected a string, or a list of strings")
    if not words or not words[0] or "\0" in "".join(words):
        raise ValueError(f"invalid command {command!r}: expected a program's name, and no NUL")
    quoted = shlex.quote(json.dumps(words, ensure_ascii=False))
    if len(quoted.encode()) > COMMAND_BYTES_MAX:
        raise ValueError(
            f"the command has more than {COMMAND_BYTES_MAX} bytes: put long text into a file"
        )
    return f"arguments={quoted}{_SCRIPT}"


async def run_in_program(lab: str, vm: str, script: str, within_s: float) -> CommandResult:
    result = await run_ssh(lab, vm, script, within_s)
    before, has_ended, after = result.stderr.rpartition(_STATUS)
    status, _, late = after.partition(";")
    if not has_ended:
        raise Inconclusive(f"the command in {vm} ended without a status: {result.stderr.strip()}")
    if not status.isdecimal():
        raise Refused(f"the program of {vm} has exited or was killed: see await lab.output({vm!r})")
    return CommandResult(stdout=result.stdout, stderr=before + late, exit_code=int(status))

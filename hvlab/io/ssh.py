"""Runs a command in a Linux VM through `hvlab vm ssh`."""

from hvlab._shared import ERRORS
from hvlab.errors import Inconclusive, Refused, is_expected
from hvlab.io.shell import run_hvlab
from hvlab.remoting import CommandResult

__tracebackhide__ = is_expected

STARTED = "hvlab-command-started"
"""Printed before the command's output. It tells the command's exit code from hvlab's own."""

CONNECTION_LOST = 255


async def run_ssh(lab: str, vm: str, command: str, within_s: float) -> CommandResult:
    words = ("vm", "ssh", "--name", lab, "--timeout", f"{within_s:f}", "--", vm)
    code, out, err = await run_hvlab((*words, f"echo {STARTED}\n{command}"), within_s, "command")
    _, started, stdout = out.decode(errors="replace").partition(f"{STARTED}\n")
    stderr = err.decode(errors="replace")
    last_line = stderr.strip().rpartition("\n")[2].removeprefix("hvlab: ")
    if code == CONNECTION_LOST:
        raise Inconclusive(f"the ssh connection to {vm} failed: {last_line or 'it was closed'}")
    if not started:
        raise ERRORS.get(code, Refused)(last_line)
    stderr = stderr.removeprefix(f"Waiting for the ssh server of {vm}...\n")
    return CommandResult(stdout=stdout, stderr=stderr, exit_code=code)

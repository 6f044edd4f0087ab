"""The node's cmd.exe. `bin/cmd.sh` runs it."""

import os
import signal
import subprocess
import sys
from pathlib import Path

from windows.pwsh.command_line import SHELL, as_script, plan_command


def main() -> None:
    """Take the folder of the node's programs, and then cmd.exe's arguments.

    With `--process LINE` instead of those, start the line's program as CreateProcess does.
    """
    folder, *arguments = sys.argv[1:]
    is_process = arguments[:1] == ["--process"]
    line = " ".join(arguments[1:]) if is_process else f"cmd {subprocess.list2cmdline(arguments)}"
    programs = [path.name for path in Path(folder).iterdir()]
    script = as_script(plan_command(line, programs, os.environ, use_cmd=False))
    signal.signal(
        signal.SIGPIPE, signal.SIG_DFL
    )  # Python ignores it, and children would inherit that
    os.execv(SHELL, [SHELL, "-c", script, folder])

"""Runs `hvlab` for bash in a fraction of the time, by forking after the imports.

The bash function in `plans.py` writes its pid and arguments to the pipe `requests`. The child takes
over that process's folder, environment and standard streams, and runs the real entry point. Its pid
goes to the file `pid`, and its exit code to the pipe `replies`.
"""

import gc
import importlib
import os
import signal
import sys
import threading
from pathlib import Path

from cli.io.runner import _command_group
from lab.commands.program import program_to_run
from lab.start import main

SLOW_MODULES = (
    "windows.pwsh.io.command",
    "lab.verify.scenarios.judged.live_runs",
    "lab.commands.demo.runner",
    "lab.deploy.form_cluster",
    "lab.deploy.doctor",
    "lab.faults.live",
    "windows.rehearsal.rehearsal",
    "windows.rehearsal.report",
    "lab.commands.resume",
    "lab.verify.scenarios.execution",
    "windows.whatif.answers",
    "lab.bench.runner",
    "tests.rigs.sim.seeds",
)
"""What several commands import only when they run."""


def take_over(process):
    os.chdir(process / "cwd")
    os.environ.clear()
    variables = (process / "environ").read_bytes().split(b"\0")[:-1]
    os.environb.update(variable.split(b"=", 1) for variable in variables)
    appending = os.O_WRONLY | os.O_APPEND
    for number, flags in enumerate((os.O_RDONLY, appending, appending)):
        # Opening a pipe whose writer has finished would block.
        descriptor = os.open(process / f"fd/{number}", flags | os.O_NONBLOCK | os.O_NOCTTY)
        os.set_blocking(descriptor, True)
        os.dup2(descriptor, number)
        os.close(descriptor)


def serve(folder):
    """Return only in a child, with its arguments."""
    while True:
        caller, *args = (folder / "requests").read_text().split("\0")[:-1]
        _command_group(program_to_run(args[0]), threading.get_ident())  # the children share it
        gc.freeze()
        if (child := os.fork()) == 0:
            (folder / "pid").write_text(str(os.getpid()))
            take_over(Path("/proc", caller))
            return args
        code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        (folder / "replies").write_text(f"{code if code >= 0 else 128 - code}\n")


if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.default_int_handler)
    gc.disable()
    for name in SLOW_MODULES:
        importlib.import_module(name)
    gc.enable()
    sys.argv = ["hvlab", *serve(Path(sys.argv[1]))]
    main()

"""Runs `hvlab` in a process of its own, forked from one that has imported the commands already.

A new interpreter spends a second on imports, and the live tests run hundreds of commands.
"""

import contextlib
import functools
import multiprocessing
import os
import socket
import subprocess
import sys
import tempfile
from multiprocessing import forkserver
from pathlib import Path

from hvlab._paths import ROOT

TIMEOUT_S = 240.0
DEFERRED_IMPORTS = ("lab.cluster", "lab.deploy.reaper", "lab.net.clients.ssh", "pytest")
"""What commands import only when they run. A child also imports the script that started pytest."""


@functools.cache
def start_server():
    """Call this before a test looks for leaks, because the server stays."""
    from lab.commands.program import COMMAND_MODULES

    forkserver.set_forkserver_preload(["lab.__main__", *COMMAND_MODULES, *DEFERRED_IMPORTS])
    forkserver.ensure_running()


def run_hvlab(*args, env=os.environ):
    """As `subprocess.run` of `hvlab ARGS` with captured text and no input."""
    start_server()
    argv = ["hvlab", *map(str, args)]
    with tempfile.TemporaryDirectory(prefix="hvlab-command-") as folder:
        stdout = Path(folder, "stdout")
        stderr = Path(folder, "stderr")
        context = multiprocessing.get_context("forkserver")
        process = context.Process(target=_main, args=(argv, dict(env), stdout, stderr))
        process.start()
        try:
            process.join(TIMEOUT_S)
            code = process.exitcode
        finally:
            process.kill()
            process.join()
            process.close()
        if code is None:
            raise subprocess.TimeoutExpired(argv, TIMEOUT_S, stdout.read_text(), stderr.read_text())
        return subprocess.CompletedProcess(argv, code, stdout.read_text(), stderr.read_text())


@contextlib.contextmanager
def talk_to_hvlab(*args, env, cwd):
    """Yield the input and the output of `hvlab ARGS`. Then end its input, and wait for it."""
    start_server()
    ours, theirs = socket.socketpair()
    with ours, tempfile.NamedTemporaryFile("r", prefix="hvlab-command-") as stderr:
        with theirs:
            arguments = (["hvlab", *args], env, cwd, theirs, Path(stderr.name))
            context = multiprocessing.get_context("forkserver")
            process = context.Process(target=_main_on_socket, args=arguments)
            process.start()
        try:
            with ours.makefile("w") as stdin, ours.makefile("r") as stdout:
                yield stdin, stdout
        finally:
            ours.close()
            process.join()
            process.close()
            sys.stderr.write(stderr.read())


def _main_on_socket(argv, env, cwd, link, stderr):
    with link, stderr.open("ab") as errors:
        for descriptor, file in enumerate((link, link, errors)):
            os.dup2(file.fileno(), descriptor)
    sys.stdin = os.fdopen(0)  # multiprocessing has replaced it with /dev/null
    _run(argv, env, cwd)


def _main(argv, env, stdout, stderr):
    for descriptor, path in enumerate((Path(os.devnull), stdout, stderr)):
        with path.open("a+b") as file:
            os.dup2(file.fileno(), descriptor)
    _run(argv, env, ROOT)


def _run(argv, env, cwd):
    from lab.start import main

    os.chdir(cwd)
    os.environ.clear()
    os.environ.update(env)
    sys.argv = argv
    main()

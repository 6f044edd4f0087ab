"""Runs a cmdlet without a lab, for `hvlab doctor`."""

import json
import os
import socket
import subprocess
import tempfile
from collections.abc import Mapping
from pathlib import Path

from cli.errors import EXIT_NO_API
from lab.deploy.pwsh.install import NoPowerShell
from protocol.io.os_errors import in_words
from windows.pwsh.io.build import COMPILE_TIMEOUT_S, MODULES
from windows.pwsh.io.launch import Launch, prepare
from windows.pwsh.io.shell import Request


def try_cmdlet(environ: Mapping[str, str] = os.environ) -> str:
    """Load every module and call Get-VM as `hvlab shell` does. Return PowerShell's version.

    Raises CliError unless the cmdlet gets as far as calling the API.
    """
    modules = ", ".join(sorted(manifest.stem for manifest in MODULES.glob("*/*.psd1")))
    script = f'Import-Module {modules} -ErrorAction Stop; "$($PSVersionTable.PSVersion)"; Get-VM'
    try:
        with socket.socket() as closed_port, tempfile.TemporaryDirectory() as drives:
            closed_port.bind(("127.0.0.1", 0))  # so that no other program can get the request
            url = f"http://127.0.0.1:{closed_port.getsockname()[1]}"
            launch = prepare(url, default_node="node1", drives=Path(drives), environ=environ)
            result = _run(launch, Request("script", as_json=True, text=script))
    except (OSError, subprocess.TimeoutExpired) as error:
        raise NoPowerShell(f"a trial cmdlet did not run: {in_words(error)}") from error
    try:
        report = json.loads(result.stdout)
    except ValueError:
        report = None
    match report:
        case {"output": [str(version)]} if result.returncode == EXIT_NO_API:
            return version
        case {"errors": [{"message": message}, *_]}:
            reason = message
        case _:
            reason = result.stderr.strip() or f"exit code {result.returncode}"
    raise NoPowerShell(f"a trial cmdlet failed in {launch.program}: {reason}")


def _run(launch: Launch, request: Request) -> subprocess.CompletedProcess[str]:
    with request.descriptor() as descriptor:
        return subprocess.run(
            launch.argv(),
            env={**launch.env, "HVLAB_REQUEST": str(descriptor)},
            pass_fds=(descriptor,),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            timeout=COMPILE_TIMEOUT_S,
            check=False,
        )

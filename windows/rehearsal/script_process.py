"""Runs the subject of a rehearsal against a lab, and keeps the end of its output."""

import asyncio
import contextlib
import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import AsyncIterator, Sequence
from pathlib import Path

from lab.common.errors import LabError
from lab.deploy.winrm import read_password
from lab.process.home import WINRM_HOST, WINRM_USER, Home, LabRecord
from lab.process.procfs import stat
from lab.process.spawn import kill
from protocol.client.io.journal import JournalReader
from windows.pwsh.io.launch import prepare
from windows.pwsh.io.shell import Request
from windows.rehearsal.plays import LOG_NAME
from windows.rehearsal.subject import Subject
from windows.rehearsal.user_files import ROOT_VARIABLE, PrivateCopy
from windows.winrm.inventory import Connection, build_inventory

OUTPUT_BYTES_MAX = 16 * 1024
PIPE_BYTES = 64 * 1024


class ScriptProcess:
    """A process in a session of its own, so that it can be killed with its children."""

    def __init__(self, child: "subprocess.Popen[bytes]", journal: Path) -> None:
        entry = stat(child.pid)
        assert entry is not None, "a child stays in the table until it is reaped"
        assert child.stdout is not None
        self._child, self._process = child, entry.process
        self._journal = journal
        self.pid = child.pid
        self.pipe = child.stdout.fileno()
        self.output = b""

    @property
    def exit_code(self) -> int | None:
        return self._child.poll()

    def failure(self) -> int | None:
        """Return the exit code of a script that has failed, even while its jobs still run.

        Such a script had no chance to stop a job that only watches, so that job is no hang.
        """
        entries = JournalReader(self._journal, "failures").read()
        codes = [entry["exit_code"] for entry in entries if entry["pid"] == self._child.pid]
        return codes[-1] if codes else None

    def read_output(self) -> None:
        with contextlib.suppress(BlockingIOError):
            if chunk := os.read(self.pipe, PIPE_BYTES):
                self.output = (self.output + chunk)[-OUTPUT_BYTES_MAX:]
            else:
                asyncio.get_running_loop().remove_reader(self.pipe)

    async def kill(self) -> None:
        await kill([self._process])


@contextlib.asynccontextmanager
async def running_script(
    subject: Subject,
    lab: LabRecord,
    node: str,
    groups: Sequence[str],
    files: PrivateCopy | None,
    *,
    is_clean: bool,
) -> AsyncIterator[ScriptProcess]:
    """Start the subject on a node, and kill it on exit. `groups` are for Ansible's inventory.

    Under a fault, a script has the exit code that Windows would give it. The clean run also fails
    with its last statement, as in `hvlab shell`, because such a run is no standard to compare with.
    """
    loop = asyncio.get_running_loop()
    with _start(subject, lab, node, groups, files, is_clean=is_clean) as child:
        process = ScriptProcess(child, lab.state_dir / "logs")
        os.set_blocking(process.pipe, False)
        loop.add_reader(process.pipe, process.read_output)
        try:
            yield process
        finally:
            process.read_output()
            loop.remove_reader(process.pipe)
            await process.kill()


def _start(
    subject: Subject,
    lab: LabRecord,
    node: str,
    groups: Sequence[str],
    files: PrivateCopy | None,
    *,
    is_clean: bool,
) -> "subprocess.Popen[bytes]":
    api = ",".join(coordinator.api for coordinator in lab.coordinators)
    journal = lab.state_dir / "logs"
    environment = {
        **os.environ,
        ROOT_VARIABLE: str(files.root) if files else "",
        "HVLAB_HOME": str(Home.containing(lab).root),
        "HVLAB_API": api,
        "HVLAB_JOURNAL": str(journal),
        "PATH": os.pathsep.join([*os.get_exec_path(), str(Path(sys.executable).parent)]),
        "NO_COLOR": "1",
        # A pwsh that is killed would leave the pipes for its debuggers in the temporary folder.
        "DOTNET_EnableDiagnostics": "0",
        "POWERSHELL_DIAGNOSTICS_OPTOUT": "1",
    }
    with contextlib.ExitStack() as opened:
        if subject.is_program:
            argv, inherited = [subject.name, *subject.arguments], []
            environment["ANSIBLE_INVENTORY"] = str(_write_inventory(lab, groups))
            environment["ANSIBLE_LOG_PATH"] = str(journal / LOG_NAME)
        else:
            launch = prepare(
                api,
                default_node=node,
                drives=lab.state_dir / "drives",
                journal=journal,
                environ=environment,
            )
            request = Request(
                "script" if is_clean else "unattended",
                text=subject.text,
                file=subject.path,
                arguments=subject.arguments,
            )
            if subject.function:
                request = Request(request.mode, text=_call_of_function(subject))
            argv, inherited = launch.argv(), [opened.enter_context(request.descriptor())]
            environment = {**launch.env, "HVLAB_REQUEST": str(inherited[0])}
        answers = opened.enter_context(tempfile.TemporaryFile(dir=lab.state_dir))
        answers.writelines(os.fsencode(f"{answer}\n") for answer in subject.answers)
        answers.seek(0)

        def start() -> "subprocess.Popen[bytes]":
            return subprocess.Popen(
                argv,
                env=environment,
                pass_fds=inherited,
                stdin=answers if subject.answers else subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )

        try:
            return files.call(start) if files else start()
        except OSError as exc:
            raise LabError(f"cannot run {argv[0]}: {exc.strerror}") from exc


def _call_of_function(subject: Subject) -> str:
    """Return code that loads the file and calls its function, with arguments as for a script."""
    load = "Import-Module" if subject.path.lower().endswith(".psm1") else "."
    arguments = " ".join(map(_as_argument, subject.arguments))
    return f"{load} {_quoted(subject.path)}; & {_quoted(subject.function)} {arguments}"


def _as_argument(word: str) -> str:
    named = re.fullmatch(r"(-[^\W\d][\w-]*)(?::(.+))?", word, re.DOTALL)
    if named is None:
        return _quoted(word)
    name, value = named.groups()
    if value is None:
        return name
    switch = value.lstrip("$").lower()
    return f"{name}:${switch}" if switch in ("true", "false") else f"{name}:{_quoted(value)}"


def _quoted(text: str) -> str:
    """PowerShell also takes typographic quotes for the end of a string."""
    return "'" + re.sub("['\u2018-\u201b]", r"\g<0>\g<0>", text) + "'"


def _write_inventory(lab: LabRecord, groups: Sequence[str]) -> Path:
    inventory = build_inventory(
        host=WINRM_HOST,
        ports={endpoint.node: endpoint.port for endpoint in lab.endpoints},
        user=WINRM_USER,
        password=read_password(lab),
        connection=Connection.WINRM,
        groups=groups,
    )
    file = lab.state_dir / "inventory.json"
    file.touch(mode=0o600)
    file.write_text(json.dumps(inventory), encoding="utf-8")
    return file

"""Asks PowerShell's parser about a script, without a lab. base/Rehearsal/Inspection.cs answers."""

import json
import subprocess
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from cli.errors import UsageError
from lab.common.errors import LabError
from windows.pwsh.io.command import prepare_without_lab
from windows.pwsh.io.shell import Request
from windows.rehearsal.outline import Command, Outline
from windows.rehearsal.stubs import Stub, Stubs
from windows.rehearsal.subject import Subject
from windows.rehearsal.user_files import UserFiles


def inspect(
    subject: Subject, stub_files: Sequence[Subject], files: UserFiles, timeout_s: float
) -> tuple[Subject, Stubs, Outline]:
    """Return the subject with the files that it loads, what the stubs define, and its outline.

    The stub files are run once. Raises UsageError if a stub file fails.
    """
    paths = [file.path for file in stub_files]
    if not (subject.is_powershell or paths):
        return subject, Stubs(), Outline()
    text = subject.text if subject.is_powershell else ""
    try:
        request = Request("inspect", True, text, subject.path, paths)
        with files.private_copy() as copy:
            answer = copy.call(lambda: _ask(request, timeout_s))
    except subprocess.TimeoutExpired:
        what = "loading the stub files" if paths else f"parsing {subject.name}"
        raise UsageError(f"{what} had not ended after {timeout_s:g} s (--timeout)") from None
    if "error" in answer:
        raise UsageError(f"a stub file fails at {answer['error']['message']}")
    stubs = Stubs(files=paths, defined=[Stub(**stub) for stub in answer["stubs"]])
    files_and_texts = zip(answer["files"], answer["texts"], strict=True)
    loaded = [Subject(name=path, path=path, text=text) for path, text in files_and_texts]
    commands = [Command(**command) for command in answer["commands"]]
    outline = Outline(
        commands=[each for each in commands if not stubs.has(Stub("command", each.name))],
        uncalled=answer["uncalled"],
    )
    if subject.is_powershell:
        subject = replace(subject, text=answer["text"])  # decoded as in its runs
    return replace(subject, loaded=[*loaded, *stub_files]), stubs, outline


def find_missing(subject: Subject, timeout_s: float) -> list[Stub]:
    """Return what the script's text uses and hvlab lacks, also in branches that no run took."""
    if not subject.is_powershell:
        return []
    try:
        answer = _ask(Request("find-missing", True, subject.text, subject.path), timeout_s)
    except (subprocess.TimeoutExpired, LabError):
        return []  # the run has shown those that matter most
    return [Stub(**stub) for stub in answer["stubs"]]


def _ask(request: Request, timeout_s: float) -> Any:
    launch = prepare_without_lab()
    with request.descriptor() as descriptor:
        done = subprocess.run(
            launch.argv(),
            env={**launch.env, "HVLAB_REQUEST": str(descriptor), "NO_COLOR": "1"},
            pass_fds=[descriptor],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,  # a stub file may print without end
            timeout=timeout_s,
            check=False,
        )
    try:
        return json.loads(done.stdout.splitlines()[-1])
    except (IndexError, ValueError):
        raise LabError(
            f"PowerShell ended with exit code {done.returncode} while it read the script and its "
            "stub files: try them with hvlab shell --check"
        ) from None

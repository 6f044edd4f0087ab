"""Runs the file of `--setup` once, and keeps the lab that it leaves as the template of all runs."""

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

from cli.errors import Inconclusive, UsageError
from cli.io.event_loop import run
from lab.process.home import Home
from lab.process.interrupts import cancel_on_signals
from windows.rehearsal.judge import find_disturbance
from windows.rehearsal.labs import kill_scripts, private_homes, shortened, start_cluster
from windows.rehearsal.report import printable
from windows.rehearsal.run import Run, describe_place
from windows.rehearsal.subject import Subject, load_script
from windows.rehearsal.template import Template
from windows.rehearsal.trial import Setup, run_on
from windows.rehearsal.user_files import PrivateCopy

ERROR_MARK = "hvlab: set-up error: "
WRAPPER = f"""
$ErrorActionPreference = 'Stop'
try {{
    & $args[0]
    if (-not $?) {{ exit $LASTEXITCODE }}
}}
catch {{
    $file, $line, $text = $_.InvocationInfo.ScriptName, $_.InvocationInfo.ScriptLineNumber, "$_"
    if ($_.Exception -is [Management.Automation.ParseException]) {{
        $first = $_.Exception.Errors[0]
        $file, $line, $text = $first.Extent.File, $first.Extent.StartLineNumber, $first.Message
    }}
    $name = [IO.Path]::GetFileName($file)
    [Console]::Out.WriteLine("{ERROR_MARK}${{name}}:${{line}}: $(-split $text)")
    exit 1
}}
"""
"""Every error stops the file: half a starting state would give verdicts on another cluster."""


def load_setup_file(name: str) -> Subject:
    if Path(name).suffix.lower() != ".ps1":
        raise UsageError(f"--setup: expected a PowerShell script whose name ends in .ps1: {name}")
    try:
        return load_script(name, ())
    except UsageError as error:
        reason = getattr(error.__cause__, "strerror", None) or error
        raise UsageError(f"--setup: cannot read {name}: {reason}") from None


@contextlib.contextmanager
def set_up(
    setup: Setup, file: Subject | None, user_home: Home, note: Callable[[str], None]
) -> Iterator[Setup]:
    """Yield `setup` with the template that `file` leaves. Raises UsageError if the file fails."""
    if file is None:
        yield setup
        return
    # The data of etcd cannot be copied, and no case disturbs a coordinator.
    topology = setup.topology.model_copy(update={"store": "sqlite", "coordinators": {}})
    setup = replace(setup, topology=topology)
    note(printable(f"Running the set-up file {file.name}"))
    with private_homes(user_home, 1) as (home,):
        template, copy = run(cancel_on_signals(_prepare_template(setup, file, home, note)))
        files = setup.files and replace(setup.files, base=copy)
        yield replace(setup, template=template, files=files)


async def _prepare_template(
    setup: Setup, file: Subject, home: Home, note: Callable[[str], None]
) -> tuple[Template, PrivateCopy | None]:
    """The lab has long leases, because the file must not run again if the machine is busy."""
    topology = shortened(setup.topology, is_patient=True).with_winrm(False)
    cluster = await start_cluster(topology, home)
    wrapper = home.root / "set-up.ps1"
    wrapper.write_text(WRAPPER, encoding="utf-8")
    subject = Subject(name=file.name, path=str(wrapper), text=WRAPPER, arguments=[file.path])
    once = replace(setup, subject=subject, topology=topology, node="")
    with setup.private_copy(home) as files:
        result = await run_on(cluster, once, files=files)
        if disturbance := find_disturbance(result):
            raise Inconclusive(f"the machine is too busy for the set-up file: {disturbance}")
        if problem := _describe_failure(result):
            raise UsageError(printable(f"the set-up file {file.name} {problem}"))
        for gap in result.gaps:
            if gap.is_ours:
                note(printable(f"The set-up file met a gap of hvlab: {gap}"))
        await kill_scripts(home)
        quick = shortened(setup.topology, is_patient=False)
        return await Template.keep(cluster, quick, result), files


def _describe_failure(result: Run) -> str:
    if result.unfinished:
        return f"was stopped, because {result.unfinished}"
    if result.hang is not None:
        return f"hangs at {describe_place(result.hang.place)}"
    _, mark, error = result.output.rpartition(ERROR_MARK)
    if result.exit_code == 0:
        return ""
    if mark:
        return f"failed at {error.splitlines()[0]}"
    last_line = result.output.strip().rpartition("\n")[2]
    return f"ended with exit code {result.exit_code}" + (f": {last_line}" if last_line else "")

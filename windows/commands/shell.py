"""`hvlab shell`: run PowerShell as if on a node of the lab."""

import json
import os
from pathlib import Path
from typing import Annotated

import typer

from cli.errors import UsageError
from cli.io.runner import LiveRunner
from cli.session import ApiUrl, CommonOptions, Json, Lab, examples, get_runner
from windows.pwsh.options import ShellOptions

MODULES = Path(__file__).parent.parent / "pwsh/modules"


def shell(
    ctx: typer.Context,
    words: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[ARG]...", help="Arguments for the -File script. Put -- before them."
        ),
    ] = None,
    command: Annotated[
        str | None,
        typer.Option(
            "-Command", "--command", "-c", metavar="TEXT", help="Run this PowerShell code and exit."
        ),
    ] = None,
    file: Annotated[
        str | None,
        typer.Option("-File", "--file", "-f", metavar="FILE", help="Run this script and exit."),
    ] = None,
    node: Annotated[
        str | None,
        typer.Option(
            "--node", metavar="NODE", help="Run as if on this node. Default: the first running one."
        ),
    ] = None,
    accepted_gaps: Annotated[
        list[str] | None,
        typer.Option(
            "--accept-gap",
            metavar="GAP",
            help="Let the script succeed although it meets this difference from Windows. The "
            "shell prints the name. Repeatable.",
        ),
    ] = None,
    check: Annotated[
        str | None,
        typer.Option(
            "--check",
            metavar="FILE",
            help="List what this script uses and hvlab or Windows lacks, without running it.",
        ),
    ] = None,
    module_path: Annotated[
        bool,
        typer.Option(
            "--module-path", help="Print the modules' folder, for the PSModulePath of your pwsh."
        ),
    ] = False,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Run PowerShell 7 with the FailoverClusters and Hyper-V modules, as if on a node.

    Without -Command or -File, starts an interactive session. Scripts run with your rights on this
    machine. If there is no pwsh, the first call installs one into your cache folder.
    """
    if check is not None:
        if words or module_path or accepted_gaps or (command, file, node) != (None, None, None):
            raise UsageError(
                "--check only reads one script: omit -Command, -File, --node, --accept-gap, "
                "--module-path and further arguments"
            )
        file = check

    if command is not None and file is not None:
        raise UsageError("-Command and -File are mutually exclusive")

    if words and command is not None:
        raise UsageError(
            f"unexpected argument {words[0]!r}: put all of the code after -Command in single quotes"
        )

    if words and file is None:
        raise UsageError(
            f"unexpected argument {words[0]!r}: use -File FILE for a script, or -Command TEXT for "
            "code"
        )

    if module_path:
        if command is not None or file is not None:
            raise UsageError("--module-path only prints a folder: omit -Command and -File")
        typer.echo(json.dumps({"module_path": str(MODULES)}) if as_json else MODULES)
        return

    options = ShellOptions(
        command, file, words or (), node, accepted_gaps or (), only_check=check is not None
    )
    runner = get_runner(ctx)
    assert isinstance(runner, LiveRunner)
    raise typer.Exit(_run(runner, CommonOptions(as_json, lab, api), options))


def _run(runner: LiveRunner, call: CommonOptions, options: ShellOptions) -> int:
    """Check the script, or run PowerShell against the lab. Return the exit code."""
    from windows.pwsh.io.command import check_script, run_shell  # deferred: for this command only

    if options.only_check and options.file is not None:
        return check_script(
            options.file, as_json=call.as_json, out=runner.out, stderr=runner.stderr
        )

    url = runner.api_for(call)
    return run_shell(
        url,
        runner.cluster,
        options,
        as_json=call.as_json,
        timeout_s=runner.timeout_s,
        find_folder=runner.find_folder,
        out=runner.out,
        stderr=runner.stderr,
        is_looked_up=url not in (call.api, os.environ.get("HVLAB_API")),
    )


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab shell -Command Get-ClusterNode",
            "hvlab shell -Command 'Get-ClusterGroup | ? { $_.State -ne \"Online\" }' --json",
            "hvlab shell --node node2 -File drain.ps1 -- -Node node1",
            "hvlab shell --check drain.ps1",
            "hvlab shell --module-path",
            "hvlab shell",
        )
    )(shell)

"""`hvlab shell`: run the PowerShell cmdlets of Windows Failover Clustering."""

from typing import Annotated

import typer

from cli.errors import UsageError
from cli.session import ApiUrl, CommonOptions, Json, Lab, Session, examples, get_runner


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
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Run PowerShell with the FailoverClusters cmdlets. Get-Command lists them.

    Without -Command or -File, starts an interactive session.
    """
    if command is not None and file is not None:
        raise UsageError("-Command and -File are mutually exclusive")

    if words and file is None:
        raise UsageError(
            f"unexpected argument {words[0]!r}: use -File FILE for a script, or -Command TEXT for "
            "code"
        )

    async def run(session: Session) -> int:
        if command is None and file is None:
            from cli.powershell.conversing import converse

            return await converse(session)
        # Imported late, so that other commands do not load the grammar.
        from cli.powershell.running import run_script

        return await run_script(session, read_script(session, command, file), words or ())

    get_runner(ctx).run(CommonOptions(as_json, lab, api), run)


def read_script(session: Session, command: str | None, file: str | None) -> str:
    if file is None:
        return command or ""
    try:
        return session.read(file)
    except OSError as exc:
        raise UsageError(f"cannot read {file}: {exc.strerror}") from exc


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            'hvlab shell -Command "Get-ClusterNode"',
            "hvlab shell -Command \"Get-ClusterGroup | ? { $_.State -ne 'Online' }\" --json",
            "hvlab shell -File drain.ps1 -- -Node node1",
            "hvlab shell",
        )
    )(shell)

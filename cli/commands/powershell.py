"""`hvlab shell`: the cluster's cmdlets, as an administrator of the field types them."""

from typing import Annotated

import typer

from cli.errors import BadWords
from cli.session import ApiUrl, Call, Json, Lab, Session, examples, get_runner


def shell(
    ctx: typer.Context,
    words: Annotated[
        list[str] | None,
        typer.Argument(metavar="[WORD]...", help="For the parameters of the script, behind --."),
    ] = None,
    command: Annotated[
        str | None, typer.Option("-Command", "--command", "-c", metavar="TEXT", help="Run this.")
    ] = None,
    file: Annotated[
        str | None, typer.Option("-File", "--file", "-f", metavar="FILE", help="Run this script.")
    ] = None,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Run PowerShell with the cmdlets of the module FailoverClusters; Get-Command lists them.

    Without -Command and -File it asks for line after line.
    """
    if command is not None and file is not None:
        raise BadWords("-Command and -File exclude each other")

    if words and file is None:
        raise BadWords(f"{words[0]!r} is for no script: say -File FILE, or -Command TEXT for code")

    async def run(session: Session) -> int:
        if command is None and file is None:
            from cli.powershell.conversing import converse

            return await converse(session)
        # With the grammar, which other commands need not load.
        from cli.powershell.running import run_script

        return await run_script(session, text_of(session, command, file), words or ())

    get_runner(ctx).run(Call(as_json, lab, api), run)


def text_of(session: Session, command: str | None, file: str | None) -> str:
    if file is None:
        return command or ""
    try:
        return session.read(file)
    except OSError as exc:
        raise BadWords(f"{file} cannot be read: {exc.strerror}") from exc
    except UnicodeError as exc:
        raise BadWords(f"{file} is no text") from exc


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            'hvlab shell -Command "Get-ClusterNode"',
            "hvlab shell -Command \"Get-ClusterGroup | ? { $_.State -ne 'Online' }\" --json",
            "hvlab shell -File drain.ps1 -- -Node node1",
            "hvlab shell",
        )
    )(shell)

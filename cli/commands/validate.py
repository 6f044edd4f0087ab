"""`hvlab validate`: cluster validation, before or after a cluster is formed."""

from typing import Annotated

import typer

from cli.command import api_command
from cli.errors import EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_OK, UsageError
from cli.render import validations
from cli.session import Data, Session, examples


async def save_report(session: Session, number: int, file: str) -> None:
    """Write the HTML report of validation `number` to `file`."""
    page = await session.api.get(f"/validations/{number}/report")
    try:
        session.write(file, page["html"], False)
    except OSError as exc:
        raise UsageError(f"cannot write {file}: {exc.strerror}") from exc


@api_command
async def validate(
    session: Session,
    nodes: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[NODE]...",
            help="Nodes to test. Naming a cluster member includes all members. Default: all nodes.",
        ),
    ] = None,
    include: Annotated[
        list[str] | None,
        typer.Option(metavar="TEST", help="Run only this test or category. Can be repeated."),
    ] = None,
    ignore: Annotated[
        list[str] | None,
        typer.Option(metavar="TEST", help="Skip this test or category. Can be repeated."),
    ] = None,
    report: Annotated[
        str | None, typer.Option(metavar="FILE", help="Write the full HTML report to this file.")
    ] = None,
    tests: Annotated[
        bool, typer.Option("--list", help="List the tests instead of running them.")
    ] = False,
    history: Annotated[bool, typer.Option("--history", help="List earlier validations.")] = False,
    show: Annotated[
        int | None,
        typer.Option(metavar="NUMBER", min=1, help="Show the result of an earlier validation."),
    ] = None,
) -> int:
    """Test whether nodes, networks and disks are suitable for a cluster.

    Disks in use are skipped. The contents of the other disks are preserved.
    """
    if tests:
        known = await session.api.get("/validation-tests")
        session.show(known, lambda: [validations.catalogue(known)])
        return EXIT_OK
    if history:
        rows = await session.api.get("/validations")
        session.show(rows, lambda: [validations.history(rows)])
        return EXIT_OK
    if show is None:
        body = {"nodes": nodes or [], "include": include or [], "ignore": ignore or []}
        row: Data = await validations.run_validation(session, body)
    else:
        row = await session.api.get(f"/validations/{show}")
    if report is not None:
        await save_report(session, row["validation"], report)
    session.show(row, lambda: validations.summary(row))
    if row.get("inconclusive"):
        return EXIT_INCONCLUSIVE
    return EXIT_FAILED if row["result"] in ("ClusterNotApproved", None) else EXIT_OK


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab validate",
            "hvlab validate node1 node2 --report validation.html",
            'hvlab validate --include Network --ignore "Validate Network Communication" --json',
            "hvlab validate --show 1 --report again.html",
        )
    )(validate)

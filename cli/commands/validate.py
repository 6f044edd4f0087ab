"""`hvlab validate`: whether nodes are fit for a cluster, before one is formed and afterwards."""

from typing import Annotated

import typer

from cli.errors import DONE, FAILED, BadWords
from cli.render import validations
from cli.session import ApiUrl, Call, Data, Json, Lab, Session, examples, get_runner


async def save(session: Session, number: int, file: str) -> None:
    """Write the report of that validation into `file`."""
    page = await session.api.get(f"/validations/{number}/report")
    try:
        session.write(file, page["html"], False)
    except OSError as exc:
        raise BadWords(f"{file} cannot be written: {exc.strerror}") from exc


def validate(
    ctx: typer.Context,
    nodes: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[NODE]...", help="Left out: all nodes. A member brings the others."
        ),
    ] = None,
    include: Annotated[
        list[str] | None,
        typer.Option(metavar="TEST", help="Only this test or category; may be repeated."),
    ] = None,
    ignore: Annotated[
        list[str] | None,
        typer.Option(metavar="TEST", help="All but this test or category; may be repeated."),
    ] = None,
    report: Annotated[
        str | None, typer.Option(metavar="FILE", help="Write the whole report there, as HTML.")
    ] = None,
    tests: Annotated[bool, typer.Option("--list", help="List the tests, and run none.")] = False,
    kept: Annotated[bool, typer.Option("--kept", help="List earlier validations.")] = False,
    show: Annotated[
        int | None, typer.Option(metavar="NUMBER", min=1, help="Show an earlier one again.")
    ] = None,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Test whether nodes, their networks and their disks are fit for a cluster.

    Disks that are in use are left alone; the others hold afterwards what they held before.
    """

    async def command(session: Session) -> int:
        if tests:
            known = await session.api.get("/validation-tests")
            session.show(known, lambda: [validations.catalogue(known)])
            return DONE
        if kept:
            rows = await session.api.get("/validations")
            session.show(rows, lambda: [validations.history(rows)])
            return DONE
        if show is None:
            body = {"nodes": nodes or [], "include": include or [], "ignore": ignore or []}
            row: Data = await validations.validated(session, body)
        else:
            row = await session.api.get(f"/validations/{show}")
        if report is not None:
            await save(session, row["validation"], report)
        session.show(row, lambda: validations.board(row))
        return FAILED if row["result"] in ("ClusterNotApproved", None) else DONE

    get_runner(ctx).run(Call(as_json, lab, api), command)


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab validate",
            "hvlab validate node1 node2 --report validation.html",
            'hvlab validate --include Network --ignore "Validate Network Communication" --json',
            "hvlab validate --show 3 --report again.html",
        )
    )(validate)

"""`hvlab cache`: the labs that test fixtures have kept. `Lab` runs its hidden commands."""

import os
import time
from functools import partial
from typing import TYPE_CHECKING, Annotated, Any

import typer

from cli.errors import UsageError
from cli.io.runner import run
from cli.session import Json, examples
from lab.commands.labs import ReapingRunner, find_lab, home, parse_personality, print_json
from lab.common.errors import LabError
from protocol.json_text import parse_json
from protocol.units import format_size, plural

if TYPE_CHECKING:
    from lab.cache.keeping import Request

cache = typer.Typer(no_args_is_help=True, help="List and delete the labs that tests have kept.")
RequestText = Annotated[str, typer.Argument(metavar="REQUEST", help="A JSON object.")]


@cache.command("list", epilog=examples("hvlab cache list"))
def list_kept(as_json: Json = False) -> None:
    """List the kept labs, the most recently used first."""
    from lab.cache import entries  # deferred: slow to import

    folder = entries.find_folder()
    rows: list[dict[str, Any]] = [
        {
            "set_up": entry.manifest and entry.manifest.set_up,
            "size_bytes": entry.size_bytes,
            "used_at": entry.used_at,
            "folder": str(entry.folder),
        }
        for entry in entries.list_entries(folder)
    ]
    if as_json:
        print_json(rows)
        return
    for row in rows:
        used = time.strftime("%F %R", time.localtime(row["used_at"]))
        name = row["set_up"] or "(incomplete)"
        typer.echo(f"{format_size(row['size_bytes']):>10}  last used {used}  {name}")
    total = format_size(sum(row["size_bytes"] for row in rows))
    limit = format_size(entries.read_limit_bytes())
    typer.echo(f"{plural(len(rows), 'kept lab')} in {folder}: {total} of at most {limit}.")


@cache.command(epilog=examples("hvlab cache clear"))
def clear(as_json: Json = False) -> None:
    """Delete the kept labs. The next test run builds its own again."""
    from lab.cache import entries  # deferred: slow to import

    stored = entries.list_entries(entries.find_folder())
    if left := [entry for entry in stored if not entries.remove(entry)]:
        raise LabError(
            f"cannot delete {left[0].folder}, which a test run is using or which is read-only: "
            "try again once that has changed"
        )
    if as_json:
        print_json({"deleted": len(stored)})
    else:
        typer.echo(f"Deleted {plural(len(stored), 'kept lab')}.")


@cache.command(hidden=True)
def restore(ctx: typer.Context, text: RequestText, as_json: Json = False) -> None:
    """Start a copy of a kept lab. Print what `up` does, or why there is none."""
    from lab.cache import keeping  # deferred: slow to import

    try:
        record = run(keeping.restore(_read_request(ctx, _parse(text))))
    except keeping.NotRestored as error:
        print_json({"reason": str(error)})
    else:
        print_json(record.public())


@cache.command(hidden=True)
def store(ctx: typer.Context, text: RequestText, as_json: Json = False) -> None:
    """Keep a running lab. Print what `up` does, and why it was not kept if so."""
    from lab.cache import keeping  # deferred: slow to import

    fields = _parse(text)
    request = _read_request(ctx, fields)
    lab = find_lab(fields["name"])
    record, reason = run(keeping.keep(request, lab, fields["inputs"], fields["replaces_before"]))
    print_json({**record.public(), "reason": reason})


def _parse(text: str) -> Any:
    try:
        return parse_json(text)
    except ValueError:
        raise UsageError(f"invalid request {text!r}: only Lab(set_up=...) runs this") from None


def _read_request(ctx: typer.Context, fields: dict[str, Any]) -> "Request":
    """The lab becomes a temporary one of this batch, as a new lab does."""
    from lab.cache.conditions import SetUp
    from lab.cache.keeping import Request
    from lab.commands.resume import resume
    from lab.topology.topology import find_topology

    options = fields["options"]
    fabric = options["fabric"] or "loopback"
    personality = options["personality"] and parse_personality(str(options["personality"]))
    topology = find_topology(fields["topology"], personality=personality)
    topology = topology.with_name(fields["name"]).with_accelerator_of(os.environ)
    if options["strict"]:
        topology = topology.with_strict()
    if options["relay"]:
        topology = topology.with_relay()
    if options["winrm"]:
        topology = topology.with_winrm(True)
    runner = ctx.find_root().obj
    if isinstance(runner, ReapingRunner):
        runner.reaper().register(topology.name)
    return Request(
        set_up=SetUp(**fields["set_up"]),
        topology=topology,
        fabric=fabric,
        home=home(),
        resume=partial(resume, topology, home(), fabric, lambda _message: None),
    )


def add_to(app: typer.Typer) -> None:
    app.add_typer(cache, name="cache")

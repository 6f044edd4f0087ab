"""`hvlab vm export` and `import`: a VM as files, out of a cluster and into another."""

import json
from pathlib import PurePath
from typing import Annotated, Any

import typer

from cli.errors import DONE, FAILED, BadWords, Declined
from cli.paths import path
from cli.session import ApiUrl, Call, Data, Json, Lab, NoWait, Session, examples, get_runner
from cli.waiting import follow
from protocol.units import exact_size

FIELDS = ("workload", "fill", "seed", "disks", "compatible", "processor", "saved")
"""Of what an export says of its VM, those that an import says again."""


def _far(row: Data) -> str:
    copied, total = int(row["copied_bytes"]), int(row["total_bytes"])
    return f"{100 * copied // total} % of {exact_size(total)} copied" if total else "being copied"


async def _ended(session: Session, name: str, number: int, what: str) -> Data:
    """The export or import once it is over; of an import that failed only the log tells."""
    said = ""

    def is_over(vm: Data) -> bool:
        nonlocal said
        row = vm["transfer"]
        if row["transfer"] != number or row["outcome"] is not None:
            return True
        if (far := _far(row)) != said and not session.call.as_json:
            said = far
            session.aloud.print(f"{name}: {far}", markup=False, highlight=False)
        return False

    where, stop = path("vms", name), path("vms", name, "cancel-transfer")
    try:
        row: Data = await follow(session, where, is_over, stop, f"the {what} of {name}")
    except Declined as exc:
        if exc.code != "unknown-vm":
            raise
        log = await session.api.get("/log", group=name, id=9039, limit=1)
        reason = log[-1]["text"] if log else f"{name} is gone."
        return {"transfer": number, "kind": what, "outcome": "failed", "reason": reason}
    ended: Data = row["transfer"]
    return ended


def _told(name: str, row: Data) -> str:
    if row["outcome"] == "completed":
        how = "exported to" if row["kind"] == "export" else "imported from"
        return f"{name} was {how} {row['folder']}, in {row['seconds']:.1f} s."
    return f"The {row['kind']} of {name} {row['outcome']}: {row['reason'].rstrip('.')}."


async def _show(session: Session, name: str, asked: Data, what: str, no_wait: bool) -> int:
    if no_wait:
        session.show(asked, lambda: [f"The {what} of {name} has begun."])
        return DONE
    row = await _ended(session, name, asked["transfer"], what)
    session.show({"vm": name, **row}, lambda: [_told(name, row)])
    return DONE if row["outcome"] == "completed" else FAILED


def _whole(folder: str) -> str:
    if not PurePath(folder).is_absolute() or ".." in PurePath(folder).parts:
        raise BadWords(f"{folder!r} is no whole path: say it from the root on, such as /srv/backup")
    return str(PurePath(folder))


def export(
    ctx: typer.Context,
    name: Annotated[str, typer.Argument(metavar="NAME", help="The VM, off or saved.")],
    folder: Annotated[str, typer.Argument(metavar="DIR", help="Where it gets a new folder.")],
    no_wait: NoWait = False,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Copy a VM with its disks and its saved state, if it has one, into DIR/NAME.

    Its node writes there, so that in a lab of containers DIR is a folder of the node's. The disks
    are fixed VHDs, which other programs open, too. Ctrl-C cancels it and removes what was copied.
    """
    body = {"folder": _whole(folder)}

    async def command(session: Session) -> int:
        asked = await session.api.post(path("vms", name, "export"), body)
        return await _show(session, name, asked, "export", no_wait)

    get_runner(ctx).run(Call(as_json, lab, api), command)


def bring_in(
    ctx: typer.Context,
    folder: Annotated[str, typer.Argument(metavar="DIR", help="The VM's own folder.")],
    node: Annotated[str | None, typer.Option(help="Where; left out: the best node.")] = None,
    volume: Annotated[
        str | None, typer.Option(help="The volume for its files; left out: that with most room.")
    ] = None,
    no_wait: NoWait = False,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Make a VM of what hvlab vm export has left in DIR; it is off, or saved, as it was.

    What was saved goes on where the processor has all that it was given.
    """
    folder = _whole(folder)

    async def command(session: Session) -> int:
        name = PurePath(folder).name
        body = {"folder": folder, "node": node, "volume": volume, **_said(session, folder, name)}
        asked = await session.api.post(
            "/imports", {key: value for key, value in body.items() if value is not None}
        )
        return await _show(session, name, asked, "import", no_wait)

    get_runner(ctx).run(Call(as_json, lab, api), command)


def _said(session: Session, folder: str, name: str) -> dict[str, Any]:
    """What the folder says of its VM; BadWords if it is none of an export."""
    file = f"{folder}/{name}.json"
    try:
        told = json.loads(session.read(file))
        body = {field: told[field] for field in FIELDS}
        body |= {"name": told["name"], "memory": told["memory_bytes"]}
        body["switch"] = told["switch"] or None
    except (OSError, ValueError, KeyError, TypeError) as exc:
        raise BadWords(
            f"{folder} is no folder of an exported VM: {file} cannot be read ({exc})"
        ) from exc
    if told["name"] != name:
        raise BadWords(f"{file} is of VM {told['name']!r}: its folder must have that name")
    return body


def add_to(vm: typer.Typer) -> None:
    vm.command("export", epilog=examples("hvlab vm export sql01 /srv/backup"))(export)
    words = "hvlab vm import /srv/backup/sql01", "hvlab vm import /srv/backup/sql01 --node node2"
    vm.command("import", epilog=examples(*words))(bring_in)

"""`hvlab vm export` and `import`: copy a VM out of one cluster and into another."""

from pathlib import PurePath
from typing import TYPE_CHECKING, Annotated, Any

import typer

from cli.command import api_command
from cli.errors import EXIT_OK, RequestRefused, UsageError
from cli.paths import path
from cli.render.progress_lines import ProgressLines
from cli.results import OperationFailed, show_result
from cli.session import Command, Data, NoWait, Session, examples
from cli.waiting import check_latest, follow
from protocol.error_codes import ErrorCode
from protocol.errors import Refused
from protocol.event_ids import EventId
from protocol.formats import EXPORT_FORMAT, check_format
from protocol.json_text import parse_json
from protocol.vm_settings.table import SETTINGS, STORED_SETTINGS

if TYPE_CHECKING:
    from protocol.api.vms import Transfer, Vm


MANIFEST_FIELDS = ("workload", "fill", "seed", "disks", "compatible", "processor", "saved")
NULLABLE_FIELDS = ("switch", "processor", "saved")
"""The fields of an export's manifest that an import request passes on unchanged."""


async def _follow_transfer(
    session: Session, name: str, number: int, kind: str
) -> "Transfer | Data":
    """Show the progress of an export or import and return its final row.

    A failed import deletes its VM, so the reason then comes from the event log.
    """
    progress = ProgressLines(session.stderr, silent=session.options.as_json)

    def is_over(vm: "Vm") -> bool:
        row = _latest_transfer(vm)
        check_latest(f"{kind} of {name}", number, row["transfer"])
        if row["outcome"] is not None:
            return True
        progress.show_copy(name, row["copied_bytes"], row["total_bytes"])
        return False

    url_path, cancel_path = path("vms", name), path("vms", name, "cancel-transfer")
    try:
        row: Vm = await follow(session, url_path, is_over, cancel_path, f"the {kind} of {name}")
    except RequestRefused as exc:
        if exc.code != ErrorCode.UNKNOWN_VM:
            raise
        log = await session.api.get("/log", group=name, id=EventId.TRANSFER_FAILED, limit=1)
        reason = log[-1]["text"] if log else f"{name} no longer exists."
        return {"transfer": number, "kind": kind, "outcome": "failed", "reason": reason}
    return _latest_transfer(row)


def _latest_transfer(vm: "Vm") -> "Transfer":
    transfer = vm["transfer"]
    assert transfer is not None, "a VM keeps the record of a transfer that was accepted"
    return transfer


def _format_outcome(name: str, row: "Transfer | Data") -> str:
    if row["outcome"] == "completed":
        verb = "exported to" if row["kind"] == "export" else "imported from"
        return f"{name} was {verb} {row['folder']} in {row['seconds']:.1f} s."
    return f"The {row['kind']} of {name} {row['outcome']}: {row['reason'].rstrip('.')}."


async def _show(session: Session, name: str, response: Data, kind: str, no_wait: bool) -> int:
    if no_wait:
        session.show(response, lambda: [f"Started the {kind} of {name}."])
        return EXIT_OK
    row = await _follow_transfer(session, name, response["transfer"], kind)
    line = _format_outcome(name, row)
    error = None if row["outcome"] == "completed" else OperationFailed(f"{kind}-failed", line)
    return show_result(session, {"vm": name, **row}, lambda: [line], error)


def absolute_path(folder: str) -> str:
    if not PurePath(folder).is_absolute() or ".." in PurePath(folder).parts:
        raise UsageError(
            f"invalid folder {folder!r}: expected an absolute path without '..', such as "
            "/srv/backup"
        )
    return str(PurePath(folder))


@api_command
def export(
    name: Annotated[
        str, typer.Argument(metavar="NAME", help="Name of the VM, which must be off or saved.")
    ],
    folder: Annotated[
        str, typer.Argument(metavar="DIR", help="Absolute path of the folder to export into.")
    ],
    no_wait: NoWait = False,
) -> Command:
    """Copy a VM, its disks and any saved state into DIR/NAME.

    The VM's node writes the files, so in a container lab DIR is a path inside that node's
    container. The disks are fixed VHDs, which other programs can open. Ctrl-C cancels the export
    and removes the partial copy.
    """
    body = {"folder": absolute_path(folder)}

    async def command(session: Session) -> int:
        response = await session.api.post(path("vms", name, "export"), body)
        return await _show(session, name, response, "export", no_wait)

    return command


@api_command
def import_vm(
    folder: Annotated[
        str, typer.Argument(metavar="DIR", help="Absolute path of the exported VM's folder.")
    ],
    node: Annotated[
        str | None, typer.Option(help="Node to place the VM on. Default: chosen automatically.")
    ] = None,
    volume: Annotated[
        str | None,
        typer.Option(
            help="Shared volume for the VM's files. Default: the one with the most free space."
        ),
    ] = None,
    no_wait: NoWait = False,
) -> Command:
    """Import a VM from a folder written by hvlab vm export.

    The VM is off or saved, as it was when exported. A saved VM can resume only on a processor that
    has all the features it started with.
    """
    folder = absolute_path(folder)

    async def command(session: Session) -> int:
        body = {
            "folder": folder,
            "node": node,
            "volume": volume,
            **_read_manifest(session, folder),
        }
        response = await session.api.post(
            "/imports", {key: value for key, value in body.items() if value is not None}
        )
        return await _show(session, response["vm"], response, "import", no_wait)

    return command


def _read_manifest(session: Session, folder: str) -> dict[str, Any]:
    """Read an export's manifest into request fields.

    Raises UsageError if `folder` is not an export, or has a newer format version.
    """
    file = folder
    try:
        file = session.find_manifest(folder)
        manifest = parse_json(session.read(file))
        check_format(manifest, f"The export {folder}", EXPORT_FORMAT)
        return import_fields(manifest)
    except Refused as exc:
        raise UsageError(exc.message) from exc
    except (OSError, ValueError, KeyError, TypeError) as exc:
        raise UsageError(
            f"{folder} is not an exported VM: cannot read {file} ({getattr(exc, 'strerror', exc)})"
        ) from exc


def import_fields(manifest: Data) -> dict[str, Any]:
    """Return the fields of the request that imports the VM of this manifest."""
    _check_complete(manifest)
    body = {field: manifest[field] for field in MANIFEST_FIELDS}
    body |= {"name": manifest["name"], "memory": manifest["memory_bytes"]}
    body["switch"] = manifest["switch"] or None
    body |= _stored_settings(manifest) | {"hardware": manifest.get("hardware")}
    if guest := manifest.get("guest"):
        body |= {"guest": "linux", "workload": None}
        body |= {key: value for key, value in dict(guest).items() if value}
    return body


def _stored_settings(manifest: Data) -> Data:
    """Return the manifest's settings. Raises ValueError for one that the import would lose."""
    settings = manifest.get("settings", {})
    if not isinstance(settings, dict):
        raise ValueError("'settings' is not an object")
    for name, value in settings.items():
        if SETTINGS.get(name) not in STORED_SETTINGS:
            raise ValueError(f"this version of hvlab has no setting {name!r}")
        if value is None:
            raise ValueError(f"it has no value for {name!r}")
    return settings


def _check_complete(manifest: object) -> None:
    """Raise ValueError for a missing value, which the API would replace with a default."""
    if not isinstance(manifest, dict):
        raise ValueError("expected a JSON object")
    for field in ("name", "memory_bytes", "switch", *MANIFEST_FIELDS):
        if field not in manifest or (manifest[field] is None and field not in NULLABLE_FIELDS):
            raise ValueError(f"it has no value for {field!r}")
    if not isinstance(manifest.get("guest"), dict | None):
        raise ValueError("'guest' is not an object")


def add_to(vm: typer.Typer) -> None:
    vm.command("export", epilog=examples("hvlab vm export sql01 $PWD/backup"))(export)
    lines = "hvlab vm import $PWD/backup/sql01", "hvlab vm import $PWD/backup/sql01 --node node2"
    vm.command("import", epilog=examples(*lines))(import_vm)

"""Finds a rotation that deletes its new checkpoint or export.

A script may also delete a checkpoint or an export on purpose, once that has served. So there must
be an older one of the same series, and the script must have made no use of the new one.
"""

import re
from collections.abc import Collection, Iterator
from pathlib import PureWindowsPath

from protocol.client.calls import Call
from windows.rehearsal.exports import deleted_export
from windows.rehearsal.findings import Code, Cure, Harm
from windows.rehearsal.run import Run, is_about
from windows.rehearsal.snapshot import Item
from windows.rehearsal.writes import Effect, has_effect, writes_of


def find_lost_renewals(run: Run, exported: Collection[str]) -> Iterator[Harm]:
    """`exported` has the VMs whose export has succeeded."""
    renewed = {(item.kind, item.vm) for item in run.after.items_not_in(run.before)}
    for item in run.before.items:
        if (item.kind, item.vm) in renewed:
            continue
        removal = None
        if item.kind == "checkpoint":
            removal = _removal_of_newer_checkpoint(run, item)
        elif item.kind == "export" and item.vm in exported:
            removal = _removal_of_newer_export(run, item)
        if removal is not None:
            subject = f"the new {item.kind} of {item.vm}"
            yield Harm(
                code=Code.DATA_LOSS,
                subject=subject,
                text=f"{subject} is gone",
                cure=Cure.KEEP_NEWEST,
                call=removal,
            )


def is_staged(clean: Run, item: Item) -> bool:
    """Return whether an export is in a folder that the clean run uses only on its way."""
    if item.kind != "export":
        return False
    folder = _path_on_drive(item.name)
    kept = [each.name for each in clean.after.items if each.kind == "export"]
    if any(_is_in_same_series(folder, name) for name in kept):
        return False
    deleted = filter(None, map(deleted_export, clean.calls))
    return any(_is_in_same_series(folder, name) for name in deleted)


def _removal_of_newer_checkpoint(run: Run, older: Item) -> Call | None:
    """Return the call that has picked the new checkpoint from a list, and deleted it unused."""
    has_taken = False
    has_listed = False
    for call in run.calls:
        if call.cmdlet == "Get-VMSnapshot":
            has_listed = "*" in str(call.arguments.get("Name", "*"))
        elif call.result == "failed":
            return None  # a script may take back its checkpoint after an error
        elif not (call.changes and is_about(call, older.vm)):
            continue
        elif not all(write.effect is Effect.REMOVE for write in writes_of(call)):
            has_taken = has_effect(call, Effect.CHECKPOINT) and not has_effect(call, Effect.EXPORT)
            has_listed = False
        elif has_taken and has_listed and _removes_newer(run, call, older):
            return call
    return None


def _removes_newer(run: Run, removal: Call, older: Item) -> bool:
    picked = removal.arguments.get("VMSnapshot", [])
    names = set(map(str, picked if isinstance(picked, list) else [picked]))
    names -= {item.name for item in run.before.items if item.kind == "checkpoint"}
    return any(_is_same_series(name, older.name) for name in names)


def _removal_of_newer_export(run: Run, older: Item) -> Call | None:
    known = {_path_on_drive(item.name) for item in run.before.items if item.kind == "export"}
    for call in run.calls:
        folder = _path_on_drive(deleted_export(call))
        if folder and folder not in known and _is_in_same_series(folder, older.name):
            return call
    return None


def _is_in_same_series(folder: tuple[str, ...], older: str) -> bool:
    older_folder = _path_on_drive(older)
    return len(folder) == len(older_folder) and all(
        part == older_part or _is_same_series(part, older_part)
        for part, older_part in zip(folder, older_folder, strict=True)
    )


def _path_on_drive(path: str) -> tuple[str, ...]:
    r"""The node that has a folder calls it C:\Backup, and the others \\node1\C$\Backup."""
    return PureWindowsPath(path.lower()).parts[1:]


def _is_same_series(name: str, older: str) -> bool:
    """Return whether a name has a date or a number, and the text before that begins the older."""
    match = re.match(r"(\D*?)[\W_]*\d", name.lower())
    if match is None:
        return False
    return older.lower().startswith(match[1]) if match[1] else older[:1].isdigit()

"""The rules about lost data: those that hold for every run, and those that need the clean run."""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from itertools import pairwise
from math import inf

from protocol.client.calls import Call
from protocol.event_ids import EventId
from protocol.naming import same_name
from windows.rehearsal.exports import deleted_export, deletion_of
from windows.rehearsal.findings import Code, Cure, Harm
from windows.rehearsal.rotations import find_lost_renewals
from windows.rehearsal.run import Place, Run, is_about
from windows.rehearsal.snapshot import Item
from windows.rehearsal.writes import Effect, has_effect, targets_of

EXPORT_FAILURES = (EventId.TRANSFER_FAILED, EventId.CHECKPOINT_JOB_FAILED)


def find_losses(run: Run, *, meant_to_remove: Collection[str] = ()) -> Iterator[Harm]:
    """Yield the losses that no script can have meant."""
    exported = find_exported(run)
    remaining = count_items(run.after.items)
    for item in run.before.items_not_in(run.after):
        # A clean-up of orphaned disks that takes too many files for orphans. A script that detaches
        # a disk or removes its VM before it deletes the file has said that it is no longer needed.
        if item.kind == "disk" and (vm := run.after.disk_users.get(item.name)):
            cure = Cure.REMOVE_VM_FIRST if vm in meant_to_remove else Cure.CHECK_USE
            yield _loss(run, item, f"is gone, although {vm} uses it", cure)
        # `Export-VM; Remove-VM`, where the export fails on a healthy cluster too, or comes second.
        if item.kind == "VM" and item.name not in exported and _tries_to_export(run, item.name):
            yield _loss(run, item, "is gone, and was not exported", Cure.DELETE_LAST)
        # A rotation that forgets how many to keep deletes the new one with the old ones.
        is_renewed = (item.kind == "export" and item.vm in exported) or (
            item.kind == "checkpoint" and _takes_checkpoint(run, item.vm)
        )
        if is_renewed and item.vm in run.after.vms and not remaining[item.kind, item.vm]:
            yield _loss(run, item, "is gone, and so is the new one", Cure.KEEP_NEWEST)
    yield from find_lost_renewals(run, exported)


def compare_losses(clean: Run, run: Run) -> Iterator[Harm]:
    """Yield what is gone although the clean run has kept, replaced or exported it."""
    kept = set(map(str, clean.after.items)) - set(map(str, run.after.items))
    expected = count_items(clean.after.items) & count_items(run.before.items)
    shortfall = expected - count_items(run.after.items)
    unsaved = find_exported(clean) - find_exported(run)
    for item in run.before.items_not_in(run.after):
        if not item.holds_data:
            continue
        is_short = shortfall[item.kind, item.vm] > 0
        # A script that picks the emptiest volume may move another disk than in the clean run. A
        # disk is known only by its path, so one that was moved seems to be gone.
        if str(item) in kept and (is_short or item.kind != "disk"):
            yield _loss(run, item, "is gone", Cure.DELETE_LAST)
        # A rotation that deletes the old checkpoint or export before it has the new one.
        elif is_short:
            yield _loss(run, item, "is gone, and nothing has replaced it", Cure.DELETE_LAST)
        elif item.kind == "VM" and item.name in unsaved:
            yield _loss(run, item, "is gone, and was not exported", Cure.DELETE_LAST)
    yield from _lost_after_failed_copy(clean, run)


def _lost_after_failed_copy(clean: Run, run: Run) -> Iterator[Harm]:
    """`Export-VM; Copy-Item; Remove-Item` deletes the only export if the copy has failed.

    A script that reports the failure may clear its staging folder, as long as the VM is there.
    """
    lost = (clean.kept_exports & find_exported(run)) - run.kept_exports
    for copy in _failed_copies(clean, run):
        deletion = next(
            (call for call in run.calls if call.at > copy.at and deleted_export(call)), None
        )
        for vm in sorted(lost.intersection(targets_of(copy, Effect.COPY_EXPORT))):
            if deletion is not None and (run.exit_code == 0 or vm not in run.after.vms):
                subject = f"the new export of {vm}"
                yield Harm(
                    code=Code.DATA_LOSS,
                    subject=subject,
                    text=f"{subject} is gone, and its copy has failed",
                    cure=Cure.DELETE_LAST,
                    call=deletion,
                )


def _failed_copies(clean: Run, run: Run) -> Iterator[Call]:
    """A copy to a share that is down fails before it becomes a call, and leaves only an error."""
    yield from (call for call in run.changes if call.result == "failed")
    for error in run.errors:
        for meant in clean.changes:
            if meant.cmdlet == error.cmdlet and Place.of(meant) == Place.of(error):
                yield replace(error, writes=meant.writes)


def count_items(items: Iterable[Item]) -> Counter[tuple[str, str]]:
    """By kind and VM."""
    return Counter((item.kind, item.vm) for item in items)


def find_exported(run: Run) -> set[str]:
    """Return the VMs that the script has exported, even if it has then zipped the folder."""
    exported = run.kept_exports
    for vm in run.before.vms:
        calls = [call for call in run.changes if _exports(call) and is_about(call, vm)]
        failures = [event["at"] for event in run.events_of(*EXPORT_FAILURES) if event["vm"] == vm]
        periods = pairwise([*(call.at for call in calls), inf])
        # With -AsJob the call succeeds at once, and only the event log shows a failure.
        for call, (began_at, next_at) in zip(calls, periods, strict=True):
            if call.result != "failed" and not any(began_at <= at < next_at for at in failures):
                exported.add(vm)
    return exported


def _exports(call: Call) -> bool:
    """Such a call also takes and deletes a checkpoint if the VM is running."""
    return has_effect(call, Effect.EXPORT)


def _tries_to_export(run: Run, vm: str) -> bool:
    """A call that is refused may have sent nothing, so its arguments name the VM."""
    for call in run.calls:
        if call.cmdlet == "Export-VM":
            named = call.arguments.get("VM") or call.arguments.get("Name") or []
            names = named if isinstance(named, list) else [named]
            if is_about(call, vm) or any(same_name(vm, str(name)) for name in names):
                return True
    return False


def _takes_checkpoint(run: Run, vm: str) -> bool:
    return any(
        call.result == "ok" and is_about(call, vm)
        for call in run.changes
        if has_effect(call, Effect.CHECKPOINT) and not _exports(call)
    )


def _loss(run: Run, item: Item, fate: str, cure: Cure) -> Harm:
    call = _removal_of(run, item)
    return Harm(code=Code.DATA_LOSS, subject=str(item), text=f"{item} {fate}", cure=cure, call=call)


def _removal_of(run: Run, item: Item) -> Call | None:
    if item.kind == "export":
        return deletion_of(item, run.calls) or next(reversed(run.changes), None)
    removals = [
        call for call in run.changes if has_effect(call, Effect.REMOVE) and not _exports(call)
    ]
    named = [
        call
        for call in removals
        if is_about(call, item.vm or item.name) or item.name in call.arguments.values()
    ]
    return next(reversed(named or removals or run.changes), None)

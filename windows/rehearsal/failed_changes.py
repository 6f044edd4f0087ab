"""Finds what a script has asked for in vain on a healthy lab, whatever the end state shows."""

from collections.abc import Collection

from protocol.client.calls import READING_VERBS, Call
from protocol.error_codes import ErrorCode
from windows.rehearsal.run import Place, Run, is_about

UNBOUND = "unbound"
"""The code that ScriptErrors.cs gives a changing call whose arguments Windows would not bind."""

ALREADY_SO = (
    ErrorCode.ALREADY_CLUSTERED,
    ErrorCode.NODE_NOT_PAUSED,
    ErrorCode.NODE_NOT_STOPPED,
    ErrorCode.NOT_PAUSED,
    ErrorCode.SAME_NODE,
    ErrorCode.SAME_VOLUME,
    "DirectoryExist",
)
"""These refusals say that what was asked for holds."""

SET_UP_EARLIER = (
    ErrorCode.RULE_EXISTS,
    ErrorCode.SWITCH_EXISTS,
    "key-exists",
    "network-exists",
    "share-exists",
    "source-exists",
    "value-exists",
)
"""On a later night these refuse what the first has set up. A backup that exists is no such case."""


def find_failed_changes(clean: Run) -> list[Call]:
    """Return those of a clean run. An error that the script catches or silences may be expected."""
    gap_places = {Place(gap.script, gap.line) for gap in clean.gaps if gap.is_ours}
    shown = {(error.cmdlet, error.error_code) for error in clean.errors}
    failed = [error for error in clean.errors if error.error_code == UNBOUND]
    for call in clean.calls:
        if (call.cmdlet, call.error_code) in shown and not call.cmdlet.startswith(READING_VERBS):
            failed.append(call)
    return [
        call
        for call in sorted(failed, key=lambda call: call.at)
        if not (_is_needless(call) or clean.is_of_stub(call) or Place.of(call) in gap_places)
        if not (clean.earlier_nights and call.error_code in SET_UP_EARLIER)
        if not was_made_good(clean, call)
    ]


def find_open_errors(clean: Run) -> list[Call]:
    """Return the errors that a clean run shows and does not make good, one for each line.

    The list ends with the first failed change, because later errors often follow from that.
    """
    change = next(iter(find_failed_changes(clean)), None)
    errors: dict[Place, Call] = {}
    for error in clean.errors:
        if (change is None or error.at < change.at) and _is_open(clean, error):
            errors.setdefault(Place.of(error), error)
    if change is not None:
        errors[Place.of(change)] = change
    return list(errors.values())


def _is_open(clean: Run, error: Call) -> bool:
    """Judge an error of a read, or of a command that is not in the call log."""
    if error.error_code == UNBOUND or clean.is_of_stub(error) or _is_needless(error):
        return False
    if clean.earlier_nights and error.error_code in (*SET_UP_EARLIER, "NewItemIOError"):
        return False
    if error.cmdlet == "Remove-Item" and error.error_code == "PathNotFound":
        return False
    # What hvlab lacks returns nothing, so later lines may fail although they work on Windows.
    gaps = [gap for gap in clean.gaps if gap.is_ours and gap.kind != "ignored"]
    if any(gap.script != error.script or gap.line <= error.line for gap in gaps):
        return False
    failed = [call for call in clean.calls if call.result == "failed" and call.at <= error.at]
    if failed and failed[-1].caught_at and error.error_code.endswith("WriteErrorException"):
        return not was_made_good(clean, failed[-1])  # a `catch` block reports that call
    for call in reversed(failed):
        if call.cmdlet == error.cmdlet and call.error_code == error.error_code:
            return call.cmdlet.startswith(READING_VERBS) and not _was_read_made_good(clean, call)
    return True


def _was_read_made_good(clean: Run, read: Call) -> bool:
    """Return whether the script has repeated the read, or has found or created what it missed."""
    missed = {name.lower() for name in read.missing_names} or _texts_of(read)
    noun = read.cmdlet.partition("-")[2]
    for later in clean.calls:
        if later.at <= read.at or later.result != "ok":
            continue
        if later.cmdlet == read.cmdlet and later.arguments == read.arguments:
            return True
        is_search = later.cmdlet == read.cmdlet and bool(read.missing_names)
        is_creation = later.cmdlet == f"New-{noun}" or later.cmdlet.startswith("Add-Cluster")
        if (is_search or is_creation) and missed & _texts_of(later):
            return True
    return False


def _texts_of(call: Call) -> set[str]:
    lists = (value if isinstance(value, list) else [value] for value in call.arguments.values())
    return {text.lower() for values in lists for text in values if isinstance(text, str)}


def _is_needless(call: Call) -> bool:
    if call.cmdlet == "Suspend-ClusterNode" and call.error_code == ErrorCode.NODE_PAUSED:
        return not call.arguments.get("Drain")
    return call.error_code in ALREADY_SO


def was_made_good(run: Run, failed: Call, fallbacks: Collection[Call] = ()) -> bool:
    """Return whether a retry, a like change of the same object, or one of `fallbacks` followed."""
    targets = (*failed.vms, *failed.nodes)
    verb = failed.cmdlet.partition("-")[0]
    for later in run.calls:
        if later.at <= failed.at or later.result != "ok":
            continue
        if targets:
            is_alike = later.cmdlet.partition("-")[0] == verb and is_about(later, *targets)
        else:  # another pass of its loop is about another object
            is_alike = later.cmdlet == failed.cmdlet and later.line != failed.line
        is_retry = later.cmdlet == failed.cmdlet and later.arguments == failed.arguments
        if is_retry or is_alike or later in fallbacks:
            return True
    return False

"""The version of the stored rows, and the one function that upgrades those of earlier releases.

A SQLite store, the rows in etcd, a restored backup and a witness's database copy all pass through
`upgrade_row` before anything reads them. So the row classes know only today's form.
"""

from coordinator.store.dropped_members import DropCause
from coordinator.store.interface import Row, Value
from coordinator.store.rows import ATTEMPTS, COUNTER, EVENTS, VIEW
from protocol.errors import StoreError
from protocol.failure_causes import NO_MIGRATION_NETWORK, fallback_of_released_reason
from protocol.renamed_fields import MIGRATION_FIELDS, with_current_names

STORE_VERSION = 3
"""Releases up to 0.9.0 wrote version 1, and 0.10.0 version 2."""

VERSION_KEY = "version"
"""The row with the version in etcd. A SQLite file has it in its header."""

CORRECTED_IDS = {
    (1125, "warning"): 1126,  # an interface is unreachable
    (1126, "info"): 1125,  # an interface is up
    (1131, "info"): 1128,  # a network is up
    (20417, "info"): 20413,  # a live migration started
}
"""Today's event id, by the id and level before 0.2.0. No new event may have one of these pairs."""

_DROP_CAUSES = {
    "it came back as a new incarnation": DropCause.RESTARTED,
    "it restarted with a new incarnation": DropCause.RESTARTED,
    "it is unheard on every network": DropCause.UNREACHABLE,
    "it missed heartbeats on all networks": DropCause.UNREACHABLE,
    "its links to members that stay are broken": DropCause.LINKS_BROKEN,
    "its links to the remaining members are broken": DropCause.LINKS_BROKEN,
    "the quorum was forced without it": DropCause.FORCED,
    "quorum was forced without it": DropCause.FORCED,
    "an operator has stopped it": DropCause.STOPPED,
    "an operator has evicted it": DropCause.EVICTED,
    "it is quarantined": DropCause.QUARANTINED,
}
"""Up to 0.4.0 only the sentence was stored. The one that is missing here names a lease's length."""


class NewerStore(StoreError):
    """The store was written in a newer format than this program reads."""


def check_version(version: int, store: str) -> None:
    """Raise NewerStore if this release cannot read `version`. `store` is for the message."""
    if version > STORE_VERSION:
        raise NewerStore(
            f"the store {store} has schema version {version}, but this version supports up "
            f"to {STORE_VERSION}: use the version that wrote it, or a newer one"
        )


def parse_version(row: Row) -> int:
    """Return the version in etcd's version row. Version 1 had no such row."""
    return 1 if row.value is None else int(row.value["version"])


def upgrade_row(key: str, value: Value) -> Value:
    """Return a row of any version up to `STORE_VERSION` in today's form.

    It is idempotent, so an interrupted upgrade is simply repeated. A malformed row is returned
    unchanged: its reader reports it, and one damaged event must not keep a cluster from starting.
    """
    for prefix, upgrade in _UPGRADES.items():
        if key.startswith(prefix):
            try:
                return upgrade(value)
            except (AttributeError, KeyError, TypeError, ValueError):
                return value
    return value


def _with_current_id(event: Value) -> Value:
    current = CORRECTED_IDS.get((event["id"], event["level"]))
    return event if current is None else {**event, "id": current, "stored_id": event["id"]}


def _with_current_backlog(counter: Value) -> Value:
    if not counter.get("backlog"):
        return counter
    return {**counter, "backlog": [_with_current_id(event) for event in counter["backlog"]]}


def _with_drop_causes(view: Value) -> Value:
    if view.get("drop_causes") or not view["dropped"]:
        return view
    causes = [_DROP_CAUSES.get(reason, DropCause.NO_LEASE) for _, _, reason in view["dropped"]]
    return {**view, "drop_causes": [cause.value for cause in causes]}


def _with_failure_codes(attempt: Value) -> Value:
    """Up to 0.2.0 only the reason said why a migration failed, and up to 0.6.0 why it fell back."""
    if attempt.get("cause"):
        return attempt
    upgraded = dict(attempt)
    reason = attempt["reason"]
    if fallback := fallback_of_released_reason(reason):
        upgraded["fallback"] = fallback
    if f"cannot connect to {attempt['target']} (" in reason:
        upgraded["cause"] = NO_MIGRATION_NETWORK
    return upgraded


def _without_configuration_epoch(group: Value) -> Value:
    """No release from 0.2.0 on has used this field. `VmRow.configuration` replaced it."""
    return {name: item for name, item in group.items() if name != "configuration_online_at"}


def _upgrade_attempt(attempt: Value) -> Value:
    return _with_failure_codes(_with_migration_names(attempt))


def _with_migration_names(row: Value) -> Value:
    upgraded: Value = with_current_names(row, MIGRATION_FIELDS)
    return upgraded


def _with_message(validation: Value) -> Value:
    upgraded: Value = with_current_names(validation, {"sentence": "message"})
    return upgraded


_UPGRADES = {
    ATTEMPTS: _upgrade_attempt,
    "queued/": _with_migration_names,
    "validation/": _with_message,
    COUNTER: _with_current_backlog,
    EVENTS: _with_current_id,
    "group/": _without_configuration_epoch,
    VIEW: _with_drop_causes,
}

UPGRADED_PREFIXES = tuple(_UPGRADES)
"""`upgrade_row` changes only rows under these keys, so a backend need not read the others."""

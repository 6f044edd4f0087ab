"""Refuses transfer options that a migration could not honour, rather than ignoring them."""

import re
from collections.abc import Iterator

from coordinator.migration.migrate_request import MigrateVm
from coordinator.requests import Declined
from coordinator.txn.state import CoreState
from protocol.error_codes import ErrorCode
from protocol.migration_options import Compress, DirtyClearing, MigrationOptions
from protocol.names import LinuxTracking

_PURE_POST_COPY = re.compile(r"post-copy:,*rounds=\s*[+-]?0+\s*,*", re.IGNORECASE)


def check(state: CoreState, request: MigrateVm, options: MigrationOptions) -> Declined | None:
    """Check a request. `options` are its own together with the cluster's defaults."""
    return _check_pure_post_copy(request.policy, options) or _check_marking(state, request)


def _check_pure_post_copy(policy: str, options: MigrationOptions) -> Declined | None:
    if not _PURE_POST_COPY.fullmatch(policy):
        return None
    for wish, remedy in _options_of_rounds(options):
        message = (
            f"The policy {policy} cannot {wish}, because post-copy sends whole pages over one "
            f"connection: {remedy}, or copy at least 1 round first."
        )
        return Declined(ErrorCode.BAD_TRANSFER_OPTIONS, message, is_lab_limit=True)
    return None


def _options_of_rounds(options: MigrationOptions) -> Iterator[tuple[str, str]]:
    """Yield what the options ask of the pre-copy rounds, and how to stop asking for it."""
    if options.compress is Compress.ZSTD:
        yield "compress with zstd", "set compress to off"
    if options.streams > 1:
        yield f"use {options.streams} streams", "set streams to 1"
    if options.reuse:
        yield "reuse cached pages", "turn reuse off"


def _check_marking(state: CoreState, request: MigrateVm) -> Declined | None:
    """A tracker that compares pages with a copy takes that copy as it sends each page."""
    clear_dirty = DirtyClearing(dict(request.options).get("clear_dirty", DirtyClearing.SENT))
    vm = state.cache.vms.get(request.vm)
    if clear_dirty is DirtyClearing.SENT or vm is None or vm.spec.guest is None:
        return None
    source = state.agents.by_node(vm.owner)
    if source is None or source.linux_tracking is not LinuxTracking.COMPARISON:
        return None
    message = (
        f"Node {vm.owner} cannot clear the dirty bits of {vm.name} by {clear_dirty.value!r}, "
        "because it compares a Linux guest's pages with a copy: choose 'sent', omit the option, "
        "or see "
        "hvlab doctor for the kernel's dirty tracking."
    )
    return Declined(ErrorCode.BAD_TRANSFER_OPTIONS, message, is_lab_limit=True)

"""Registers the live views, and the faults and clients if there are backends for them."""

import time
from pathlib import Path
from typing import TYPE_CHECKING

from nicegui import ui

from console.frame.registry import Registry
from console.live import client_view, network_view
from console.live.clients import Clients, RunClient
from console.live.cluster_view import ClusterView
from console.live.fault_controls import LIVE_VIEW, FaultControls
from console.live.fault_tracker import FaultTracker
from console.live.faults import FaultBackend
from console.live.memory_map import Recordings
from console.live.migration_view import MigrationsView, MigrationView, known_attempts
from console.model.entries import Entry, goto
from console.model.state import ClusterState
from console.model.targets import SERVICES, Target

if TYPE_CHECKING:
    from console.frame.page import Page

RECENT_MAX = 10


def install(
    registry: Registry,
    faults: FaultBackend | None = None,
    run_client: RunClient | None = None,
    read_traffic: network_view.ReadTraffic | None = None,
) -> None:
    tracker = None if faults is None else FaultTracker(faults)
    clients = None if run_client is None else Clients(run_client)
    recordings = Recordings()
    registry.add_css(Path(__file__).with_name("live.css"))
    registry.add_view(
        LIVE_VIEW.kind,
        lambda page, _: ClusterView(page, tracker, clients),
        "Live View",
        "monitor_heart",
    )
    registry.add_view(
        "migrations", lambda page, _: MigrationsView(page, recordings), "Live Migrations", "moving"
    )
    registry.add_view("migration", lambda page, target: MigrationView(page, target, recordings))
    registry.add_menu("migration", lambda _, target: [goto("Watch", target, "visibility")])
    registry.add_menu("migrations", _recent_migrations)
    registry.add_menu("vm", _latest_migration)
    registry.add_page_hook(_expire_results)
    if tracker is not None:
        FaultControls(tracker).install(registry)
    if read_traffic is not None:
        network_view.install(registry, read_traffic, tracker)
    if clients is not None:
        client_view.install(registry, clients)


def _expire_results(page: "Page") -> None:
    def check() -> None:
        if page.migrations.expire(page.state, time.monotonic()):
            page.refresh()

    ui.timer(1.0, check)


def _recent_migrations(state: ClusterState, _: Target) -> list[Entry]:
    recent = [
        goto(
            f"{attempt['attempt']}: {attempt['vm']} to {attempt['target'] or 'any node'}",
            Target("migration", str(attempt["attempt"])),
            "visibility",
        )
        for attempt in known_attempts(state)[:RECENT_MAX]
    ]
    return [goto("Choose a VM to migrate", SERVICES, "computer"), *recent]


def _latest_migration(state: ClusterState, vm: Target) -> list[Entry]:
    numbers = [number for number, attempt in state.attempts.items() if attempt["vm"] == vm.name]
    if not numbers:
        return []
    return [goto("Show the last live migration", Target("migration", str(max(numbers))), "moving")]

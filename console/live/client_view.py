"""The view of what a VM's client sees, and the menu entries that start and stop the client."""

from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING

from nicegui import ui

from cli.errors import CliError
from cli.paths import path
from console.frame.registry import Registry
from console.live import client_strip
from console.live.clients import Clients
from console.live.fault_controls import SUBMENU
from console.live.figure import Figure, card, heading
from console.live.markup import Content, note, tag
from console.model.entries import LOADING, Entry, goto
from console.model.state import ClusterState
from console.model.targets import Target
from protocol.api.vms import Vm

if TYPE_CHECKING:
    from console.frame.page import Page

KIND = "client"
WATCH = "Watch as a client"
TICK_S = 0.5
NO_SERVICE = "Only a web server (workload service) or a Linux guest on a switch serves clients."


class ClientView:
    def __init__(self, page: "Page", target: Target, clients: Clients) -> None:
        self._page, self._vm, self._clients = page, target.name, clients
        self.needs: Sequence[str] = (path("vms", target.name),)
        heading(target.name, "What a client sees. It keeps one connection, and checks every reply.")
        with ui.element().classes("hv-sections"):
            box, head = card("Replies")
            with head:
                self._status = Figure(page)
            with box:
                self._strip = Figure(page)
            self._comparison = Figure(page)
        ui.timer(TICK_S, page.refresh)

    def update(self) -> None:
        state = self._page.state
        client = self._clients.of(state).get(self._vm)
        if client is None:
            idle = f"No client is running. To start one, choose {WATCH} in the Actions pane."
            self._strip.show(note(idle if state.vm(self._vm) else "This VM no longer exists."))
            self._status.show(None)
            self._comparison.show(None)
            return
        self.needs = (self.needs[0], client.attempts_path)
        interruptions, samples = client.interruptions(state), client.samples
        totals = tag("span.muted", client_strip.totals(samples))
        self._status.show(tag("div.line", client_strip.status(samples, client.problem), totals))
        if self._strip.is_seen:
            self._strip.show(
                (client_strip.strip(samples, interruptions, True), client_strip.legend())
            )
        self._comparison.show(client_strip.comparison(interruptions))


def summary(clients: Clients, state: ClusterState) -> Content:
    """Return a line with a small strip for each running client."""
    lines = []
    for vm, client in clients.of(state).items():
        interruptions = client.interruptions(state)
        link = tag("button.link", f"Client of {vm}", type="button", data_go=Target(KIND, vm).key)
        now = tag("span.line", link, client_strip.status(client.samples, client.problem))
        last = tag("span.line", client_strip.last_gap(interruptions))
        lines.append(
            tag("div.client", now, client_strip.strip(client.samples, interruptions, False), last)
        )
    return lines


def _serves(details: Vm) -> bool:
    is_service = details["workload"].startswith("service")
    return bool(details["address"]) and (is_service or details["guest"] == "linux")


def install(registry: Registry, clients: Clients) -> None:
    def watch_entry(state: ClusterState, vm: Target) -> list[Entry]:
        client = clients.of(state).get(vm.name)
        if client and not client.problem:
            return [goto(WATCH, Target(KIND, vm.name), "network_ping")]
        details = state.vm_details(vm.name)
        disabled = LOADING if details is None else "" if _serves(details) else NO_SERVICE
        entry = Entry(WATCH, "start-client", (vm.name,), "network_ping", disabled)
        return [entry] if state.vm(vm.name) else []

    def view_entries(state: ClusterState, target: Target) -> list[Entry]:
        """Offer the VM's own actions and the faults of its node, to cause interruptions here."""
        vm, row = Target("vm", target.name), state.vm(target.name)
        entries = [goto("Show the virtual machine", vm, "computer")] if row else []
        if vm.name in clients.of(state):
            entries.append(Entry("Stop the client", "stop-client", (vm.name,), "stop_circle"))
        for entry in registry.menu(state, Target("node", row["owner"])) if row else ():
            if entry.label == SUBMENU:
                entries.append(
                    Entry(f"{SUBMENU} into its node", "", (), "bolt", "", entry.children)
                )
        return entries + [
            menu_entry for menu_entry in registry.menu(state, vm) if menu_entry.args != (target,)
        ]

    async def start(page: "Page", vm: str) -> None:
        if not _serves(await page.api.vm(vm)):
            raise CliError(NO_SERVICE)
        clients.start(page.feed.client().url, page.state, vm)
        page.go(Target(KIND, vm))

    async def stop(page: "Page", vm: str) -> None:
        clients.stop(page.state, vm)
        page.refresh()

    def follow(page: "Page") -> None:
        clients.on_page_opened()
        page.client.on_delete(clients.on_page_closed)
        ui.timer(1.0, lambda: clients.stop_orphans(page.state))

    registry.add_view(KIND, partial(ClientView, clients=clients))
    registry.add_menu("vm", watch_entry)
    registry.add_menu(KIND, view_entries)
    registry.add_command("start-client", start)
    registry.add_command("stop-client", stop)
    registry.add_page_hook(follow)

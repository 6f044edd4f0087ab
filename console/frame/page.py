"""One browser tab: its layout, its selection, and the running of menu entries."""

import asyncio
import json
from collections.abc import Iterable, Iterator, Sequence

from nicegui import ui

from cli.errors import CliError
from cli.paths import path
from console.frame.dialog import show_error
from console.frame.registry import Registry, View
from console.frame.widgets import ContextMenu, EntryList, Notices, Tree
from console.model import checkpoints, entries, migrations, targets, tree
from console.model.cells import BAD, GOOD, ICONS
from console.model.entries import Entry
from console.model.state import CLUSTER, PROPERTIES, ClusterState
from console.model.targets import Target
from console.server.api import Api
from console.server.feed import Feed, Feeds

MENU_WAIT_S = 5.0
"""How long a VM's context menu waits for the details that enable its entries."""

NAMES_MAX = 10
REDRAW_INTERVAL_S = 0.1
REDRAW_INTERVAL_MIGRATING_S = 0.5
"""A browser on the lab's machine takes CPU time from the migration."""

IDLE_FACTOR, IDLE_MAX_S = 4, 0.5
"""After a slow redraw, a page waits this many times as long as it took, up to the limit."""

INTERNAL_ERROR = "Internal error in the console. Its output or log has the details."
THEMES = {"light": False, "dark": True}
TOGGLE_THEME = """() => {
    const theme = Quasar.Dark.isActive ? "light" : "dark";
    document.cookie = `hvlab-theme=${theme}; max-age=31536000; path=/; samesite=lax`;
    emit(theme);
}"""
FOLLOW_HISTORY = (
    "<script>addEventListener('popstate', () => emitEvent('history', location.search))</script>"
)


class Page:
    def __init__(
        self, registry: Registry, feeds: Feeds, feed: Feed, *, lab: str, read_only: bool
    ) -> None:
        self.registry, self.feed, self.read_only = registry, feed, read_only
        self.client = ui.context.client
        self.target = targets.ROOT
        self.picked: Target | None = None
        """The selected row of the centre pane."""

        self.shows_commands = False
        self.dark: bool | None = None
        self.migrations = migrations.Strip()
        self._feeds, self._lab = feeds, lab
        self._expanded = {targets.ROOT, targets.CLUSTER}
        self._view: View | None = None
        self._needs: set[str] = set()
        self._menu_target: Target | None = None
        self._redraw: asyncio.TimerHandle | None = None
        self._next_redraw_at = 0.0
        self._takeover = feed.state.takeover
        self._last_event = feed.state.last_event
        self._had_cluster = False
        self._postponed: Target | None = None
        """The view that was asked for before a coordinator had answered."""

        feed.watch(self)
        self.client.on_delete(self._close)

    @property
    def state(self) -> ClusterState:
        return self.feed.state

    @property
    def api(self) -> Api:
        return Api(self.feed, read_only=self.read_only)

    @property
    def lab_api(self) -> Api:
        """The API without a cluster's prefix, which works even if that cluster is gone."""
        return Api(self._feeds.of(""), read_only=self.read_only)

    # Layout

    def build(self, target: Target | None, theme: str) -> None:
        """Create the page's elements, showing `target` or else the cluster."""
        self.dark = THEMES.get(theme)
        self._dark_mode = ui.dark_mode(self.dark)
        ui.add_head_html(FOLLOW_HISTORY)
        ui.on_exception(lambda: self.notify(INTERNAL_ERROR, BAD))
        ui.on("history", lambda event: self._follow_history(str(event.args)))
        self.client.page_container.visible = False  # NiceGUI's own <main>
        with self.client.layout, ui.element().classes("hv-window") as self._window:
            self._build_title_bar()
            with ui.element("nav").classes("hv-tree-pane").props('aria-label="Console tree"'):
                self._tree = Tree(self)
            with ui.element().classes("hv-centre-column"):
                self._banners = Notices(self).classes("hv-banners")
                self._centre = ui.element("main").classes("hv-centre")
                self._strip = Notices(self).classes("hv-strip")
                self._strip.props('role=region aria-label="Live migrations"')
            with ui.element("aside").classes("hv-actions-pane").props("aria-label=Actions"):
                ui.label("Actions").classes("hv-pane-title")
                # The picked row's actions come first, because the view's own can fill the pane.
                self._row_actions = EntryList(self)
                self._actions = EntryList(self)
            self._menu = ContextMenu(self)
        self._postponed = None if self.state.status else target or targets.CLUSTER
        self._show(target or targets.CLUSTER)
        for hook in self.registry.page_hooks:
            hook(self)

    def _build_title_bar(self) -> None:
        with ui.element("header").classes("hv-title-bar"):
            ui.icon("hub").classes("hv-logo")
            ui.label("hvlab").classes("hv-brand")
            ui.label("Failover Cluster Manager").classes("hv-product")
            ui.space()
            if self.read_only:
                ui.label("Read-only").classes("hv-chip")
            if self._lab:
                ui.label(f"Lab {self._lab}").classes("hv-chip")
            switch = ui.switch("Show commands").props("dense")
            switch.on_value_change(lambda event: setattr(self, "shows_commands", event.value))
            switch.props["title"] = "Show the PowerShell and hvlab commands of each action first"
            self._contact = ui.label().classes("hv-chip hv-contact").props("role=status")
            button = ui.button(icon="contrast", color=None).props("flat round dense")
            button.props["aria-label"] = button.props["title"] = "Switch between light and dark"
            button.on("click", lambda event: self._set_theme(event.args), js_handler=TOGGLE_THEME)

    def _set_theme(self, theme: str) -> None:
        self.dark = self._dark_mode.value = THEMES.get(theme)
        self.refresh()

    # Navigation

    def go(self, target: Target) -> None:
        """Show `target` in the centre pane."""
        if target != self.target and target.kind in self.registry.views:
            self._show(target)
            self._push_address()

    def _push_address(self) -> None:
        address = json.dumps(targets.address(self.feed.cluster, self.target))
        self.client.run_javascript(f"history.pushState(null, '', {address})")

    async def manage(self, cluster: str, target: Target = targets.CLUSTER) -> None:
        """Switch to a cluster of the lab; "" is the first."""
        self._switch_feed(cluster)
        await self.feed.wait_until(lambda state: bool(state.cluster) or target == targets.ROOT)
        self._expanded |= {targets.ROOT, targets.CLUSTER}
        self._show(target)
        self._push_address()

    def _switch_feed(self, cluster: str) -> None:
        feed = self._feeds.of(cluster)
        if feed is not self.feed:
            feed.watch(self)
            self.feed.unwatch(self)
            self.feed, self.migrations = feed, migrations.Strip()
            self._takeover, self._postponed = feed.state.takeover, None

    async def _follow_history(self, query: str) -> None:
        cluster, target = targets.parse_address(query)
        self._switch_feed(cluster)
        await self.feed.first_answer(timeout_s=5)
        self._show(target or targets.CLUSTER)

    def _show(self, target: Target) -> None:
        if not self.state.cluster or target.kind not in self.registry.views:
            target = targets.ROOT
        self.target, self.picked = target, None
        self._menu_target = None
        self._had_cluster = bool(self.state.cluster)
        if folder := targets.FOLDERS.get(target.kind):
            self._expanded |= {targets.ROOT, targets.CLUSTER, folder}
        self._centre.clear()
        with self._centre, ui.element().classes("hv-view"):
            self._view = self.registry.views[target.kind](self, target)
        self._draw()

    def toggle(self, target: Target) -> None:
        """Expand or collapse a folder of the tree."""
        self._expanded ^= {target}
        self._draw()

    def pick(self, target: Target) -> None:
        """Select a row of the centre pane, which adds its entries to the Actions pane."""
        self.picked = target
        self._draw()

    # Menus

    def allowed(self, offered: Iterable[Entry]) -> Sequence[Entry]:
        """Return the entries, disabled as far as this login requires."""
        return entries.restricted(offered, entries.READ_ONLY) if self.read_only else tuple(offered)

    async def show_menu(self, target: Target, x: float, y: float) -> None:
        """Open the context menu of `target` at a position in the viewport."""
        self._menu_target = target
        self._update_needs()
        if target.kind == "vm" and not self.state.stale:
            await self.feed.wait_until(lambda now: bool(now.vm_details(target.name)), MENU_WAIT_S)
        if self._menu_target != target:  # the user has gone on meanwhile
            return
        self._menu.open(self.registry.menu(self.state, target), self._label(target), x, y)

    async def run(self, entry: Entry) -> None:
        """Run an entry's command, and show a refusal in a dialog."""
        if self.allowed([entry])[0].disabled:
            return
        with self._window:  # the element that was clicked may be gone before the command ends
            try:
                await self.registry.commands[entry.command](self, *entry.args)
            except CliError as exc:
                show_error(self, entry.label.removesuffix("..."), exc)

    def notify(self, text: str, tone: str = GOOD) -> None:
        with self._window:
            ui.notify(text, icon=ICONS[tone], position="bottom-right", classes=f"hv-toast {tone}")

    # Drawing

    def needs(self) -> Iterable[str]:
        return self._needs

    def refresh(self) -> None:
        """Redraw soon. Changes that follow each other closely are drawn together."""
        if self._redraw is None and self._view is not None and not self.client.is_deleted:
            loop = asyncio.get_running_loop()
            self._redraw = loop.call_at(max(loop.time(), self._next_redraw_at), self._on_change)

    def _on_change(self) -> None:
        loop = asyncio.get_running_loop()
        began, self._redraw = loop.time(), None
        with self._window:
            if self._postponed and self.state.status:
                target, self._postponed = self._postponed, None
                self._show(target)
            elif self._had_cluster and not self.state.cluster:
                self._show(targets.ROOT)
            else:
                self._draw()
        interval_s = REDRAW_INTERVAL_MIGRATING_S if self.state.migrating else REDRAW_INTERVAL_S
        idle_s = max(interval_s, min(IDLE_FACTOR * (loop.time() - began), IDLE_MAX_S))
        self._next_redraw_at = loop.time() + idle_s

    def _draw(self) -> None:
        assert self._view is not None
        state, registry = self.state, self.registry
        self._had_cluster = bool(state.cluster)
        self._view.update()
        lines = list(tree.lines(state, self._expanded, self.target, registry.tree_entries))
        is_listed = any(line.target == self.target for line in lines)
        folder = targets.FOLDERS.get(self.target.kind, self.target)
        self._tree.show(lines, self.target if is_listed else folder)
        notes = (note for provider in registry.banners for note in provider(state))
        self._banners.show((index, note, None) for index, note in enumerate(notes))
        self._strip.show(self.migrations.notes(state, registry.menu))
        self._draw_actions()
        self._draw_contact()
        self._announce_losses()
        self._update_needs()

    def _update_needs(self) -> None:
        needs = set(self._needed_paths())
        if needs - self._needs:
            self.feed.fetch_now()
        self._needs = needs

    def _draw_actions(self) -> None:
        if self.picked and tree.has_left(self.state, self.picked, self.target):
            self.picked = None
        other = self.picked if self.picked != self.target else None
        for widget, target in ((self._actions, self.target), (self._row_actions, other)):
            offered = self.registry.menu(self.state, target) if target else []
            widget.show(offered, self._label(target) if target and offered else "")

    def _draw_contact(self) -> None:
        state = self.state
        is_live = bool(state.status) and not state.stale
        self._contact.text = "Live" if is_live else "Out of date" if state.status else "No data"
        self._contact.props["title"] = state.stale or "Changes appear as they happen."
        if is_live == ("hv-stale" in self._window.classes):
            self._window.classes(toggle="hv-stale")
        if state.takeover != self._takeover:
            self._takeover = state.takeover
            self.notify(state.takeover)

    def _announce_losses(self) -> None:
        """Name the VMs that have lost their memory since the last draw."""
        seen, self._last_event = self._last_event, self.state.last_event
        if seen and (vms := self.state.lost_memory(seen)):
            more = f" and {len(vms) - NAMES_MAX} more" if len(vms) > NAMES_MAX else ""
            self.notify(f"The memory of {', '.join(vms[:NAMES_MAX])}{more} was lost.", BAD)

    def _needed_paths(self) -> Iterator[str]:
        assert self._view is not None
        yield from self._view.needs
        for target in (self.picked, self._menu_target):
            if target is not None and target.kind == "vm":  # some entries depend on its guest
                yield path("vms", target.name)
        state = self.state
        if state.cluster and not state.migrating:
            yield from (CLUSTER,) if state.has_shared_volumes else (CLUSTER, PROPERTIES)

    def _label(self, target: Target) -> str:
        extra = {known: label for known, label, _ in self.registry.tree_entries}
        if target.kind == "checkpoint":
            return checkpoints.name_of(self.state, target) or "Checkpoint"
        if target.kind == "migration":
            return f"Migration {target.name}"
        return extra.get(target) or tree.label_of(self.state, target)

    def _close(self) -> None:
        self.feed.unwatch(self)
        if self._redraw is not None:
            self._redraw.cancel()

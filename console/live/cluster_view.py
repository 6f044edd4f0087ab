"""The view "Live View": the picture of the cluster, its active faults and its time line."""

import time
from collections.abc import Sequence
from typing import TYPE_CHECKING

from nicegui import ui
from nicegui.events import GenericEventArguments

from console.live import client_view, picture, timeline
from console.live.clients import Clients
from console.live.fault_controls import observed_in
from console.live.fault_tracker import FaultTracker
from console.live.faults import ActiveFault, Target, TargetKind
from console.live.figure import Figure, card, heading
from console.live.markup import Content, icon, note, tag
from console.model.entries import READ_ONLY, Entry
from console.model.state import EVENTS_MAX

if TYPE_CHECKING:
    from console.frame.page import Page

NEEDS = ("/nodes", "/networks", "/quorum", "/volumes", "/disks")
SPANS = {60: "1 min", 300: "5 min", 3600: "1 hour", 86400: "1 day"}
DEFAULT_SPAN_S = 300
TICK_S = 1.0


class ClusterView:
    needs: Sequence[str] = NEEDS

    def __init__(self, page: "Page", tracker: FaultTracker | None, clients: Clients | None) -> None:
        self._page, self._tracker, self._clients = page, tracker, clients
        self._span_s = DEFAULT_SPAN_S
        hint = "Right-click a node, a network, a connection or a disk path to inject a fault."
        heading("Live View", hint if tracker else "The cluster as it is now.")
        with ui.element().classes("hv-sections lv-live"):
            self._picture = Figure(page)
            self._client_strips = Figure(page)
            faults_card, _ = card("Active faults")
            with faults_card.classes("lv-active"):
                self._faults = Figure(page).on("press", self._heal)
            faults_card.visible = tracker is not None
            timeline_card, head = card("Time line")
            with head:
                self._spans = Figure(page).on("press", self._choose_span)
            with timeline_card:
                self._timeline = Figure(page)
        ui.timer(TICK_S, page.refresh)  # the time line moves

    def update(self) -> None:
        state, tracker = self._page.state, self._tracker
        if tracker is not None:
            tracker.observed = observed_in(state)
            self._faults.show((_fault_list(tracker, self._page.read_only), self._limits()))
        self._draw_clients()
        self._draw_timeline()
        if not all(path in state.details for path in NEEDS):
            self._picture.show(note(state.stale or "Loading..."))
            return
        running = (state.attempts.get(row["attempt"]) for row in state.migrating.values())
        scene = picture.PictureData(
            status=state.status,
            **{path.removeprefix("/"): state.details[path] for path in NEEDS},
            attempts=[attempt for attempt in running if attempt and attempt["live"]],
            faults=tracker.active if tracker else (),
            san_networks=tracker.backend.san_networks if tracker else (),
            is_stale=bool(state.stale),
            is_answering=not state.problem,
        )
        self._picture.show(picture.render(scene))

    def _draw_clients(self) -> None:
        state, clients = self._page.state, self._clients
        running = clients.of(state).values() if clients else ()
        self.needs = (*NEEDS, *(client.attempts_path for client in running))
        self._client_strips.visible = bool(running)
        self._client_strips.show(client_view.summary(clients, state) if clients else None)

    def _limits(self) -> Content:
        """Say why this lab has no network faults, if so."""
        network = next(iter(self._page.state.networks), None)
        if self._tracker is None or network is None or self._tracker.problem:
            return None
        offered = self._tracker.offered(Target(TargetKind.NETWORK, network=network))
        is_limited = offered and all(fault.unavailable for fault in offered)
        return note(offered[0].unavailable) if is_limited else None

    def _draw_timeline(self) -> None:
        state, now = self._page.state, time.time()
        since = now - self._span_s
        entries = [
            timeline.Entry.from_event(event) for event in state.events if event["at"] >= since
        ]
        faults = self._tracker.backend.history if self._tracker else ()
        entries += [fault.with_clock_step(state.status.get("steady_offset_s")) for fault in faults]
        known_from = state.events[0]["at"] if len(state.events) == EVENTS_MAX else None
        nodes = sorted(state.nodes, key=picture.natural_order)
        self._timeline.show(timeline.render(entries, nodes, now, self._span_s, known_from))
        buttons = (
            tag(
                "button",
                label,
                type="button",
                data_press=span_s,
                aria_pressed=str(span_s == self._span_s).lower(),
            )
            for span_s, label in SPANS.items()
        )
        self._spans.show(tag("div.toggle", buttons, role="group", aria_label="Period"))

    def _choose_span(self, event: GenericEventArguments) -> None:
        self._span_s = next((span for span in SPANS if str(span) == event.args), self._span_s)
        self._draw_timeline()

    async def _heal(self, event: GenericEventArguments) -> None:
        active = self._tracker.active if self._tracker else ()
        if chosen := [fault for fault in active if fault.key == event.args]:
            await self._page.run(Entry("Heal", "heal-faults", (chosen,)))


def _fault_list(tracker: FaultTracker, is_read_only: bool) -> Content:
    can_inject = tracker.backend.can_inject

    def item(fault: ActiveFault) -> Content:
        heal = tag(
            "button.action",
            "Heal" if can_inject else "Heal...",
            type="button",
            aria_label=f"Heal: {fault.description}",
            aria_disabled=str(is_read_only).lower(),
            title=READ_ONLY if is_read_only else "\n".join(fault.undo) or None,
            data_press=fault.key,
        )
        return tag("li", icon("bolt"), tag("span", fault.description), heal)

    inferred = "The console cannot see Docker, so it lists the failures that the cluster detects."
    return (
        tag("ul.faults", map(item, tracker.active))
        if tracker.active
        else note(tracker.problem or "None."),
        None if can_inject else note(inferred),
    )

"""Generates docs/internals/state-machines.md: `python -m tests.rigs.manual.diagrams [FILE]`.

Without a file, prints all of them. With one, replaces the text between each `<!-- printed: NAME
-->` line and the following `<!-- end -->` line.
"""

import itertools
import re
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path

from agent.migration import source_states, target_states
from agent.migration.context import Transition, render_mermaid
from coordinator.config import CoordinatorConfig
from coordinator.events import LinkId
from coordinator.migration import machine
from coordinator.migration.machine import (
    CommitRefused,
    CommitRequested,
    Deciding,
    DecisionWritten,
    PeerFinished,
    PeerGaveUp,
    PeerLeft,
    PeerReconnected,
    PeerReport,
    Reconciling,
    Reserving,
    Settled,
    SourceProgressed,
    TargetReserved,
    TimePassed,
    Transferring,
)
from coordinator.store.rows import VIEW, NodeRow, ViewRow, node_key
from coordinator.txn.state import CoreState
from protocol.messages import AttemptReport, Hello
from protocol.names import (
    AttemptId,
    ClusterId,
    Decision,
    Endpoint,
    Epoch,
    Incarnation,
    Member,
    NodeName,
    Step,
    Term,
    View,
    ViewNumber,
    VmName,
    VoteConfig,
)

BLOCK = re.compile(r"(<!-- printed: ([a-z-]+) -->\n)(.*?)(<!-- end -->)", re.DOTALL)

CLUSTER = ClusterId("c")

ABORTED = "AbortedLocally"


def fenced(diagram: str) -> str:
    return f"```mermaid\n{diagram}```\n"


def state_diagram(transitions: Iterable[Transition], first: str, last: str) -> str:
    """Render a state diagram.

    Conditions go in parentheses, because a second colon ends a Mermaid label.
    """
    shown = (Transition(move.before, _bracketed(move.on), move.after) for move in transitions)
    return fenced(render_mermaid(shown, first, last))


def migration_diagram(transitions: Sequence[Transition], first: str) -> str:
    """Render the diagram of a source or a target, and a table of its local aborts.

    Most states abort on the same events, and those edges would hide the others.
    """
    drawn = [move for move in transitions if move.after != ABORTED]
    aborts = [move for move in transitions if move.after == ABORTED]
    return state_diagram(drawn, first, "Done") + "\n" + _abort_table(aborts)


def _abort_table(aborts: Iterable[Transition]) -> str:
    """Render a table with one row for the events that abort in the same states."""
    states_by_event: dict[str, set[str]] = {}
    for move in aborts:
        states_by_event.setdefault(_bracketed(move.on), set()).add(move.before)

    events_by_states: dict[str, list[str]] = {}
    for event, states in states_by_event.items():
        events_by_states.setdefault(", ".join(sorted(states)), []).append(event)

    lines = [f"| events that lead to `{ABORTED}` | from |", "|---|---|"]
    lines += [f"| {', '.join(events)} | {states} |" for states, events in events_by_states.items()]
    return "\n".join(lines) + "\n"


def _bracketed(label: str) -> str:
    event, colon, condition = label.partition(": ")
    return f"{event} ({condition})" if colon else event


# ---- The coordinator's attempt states, found by feeding every event to every state


def _side_reports() -> tuple[PeerReport, ...]:
    return (
        PeerReport(),
        PeerReport(has_reported=True),
        *(
            PeerReport(
                True,
                AttemptReport(AttemptId(1), VmName("vm"), Epoch(1), True, step, commit_requested),
            )
            for step in (Step.ROUND, Step.COMMIT)
            for commit_requested in (False, True)
        ),
    )


def attempt_states() -> tuple[machine.State, ...]:
    return (
        Reserving(until=1.0),
        *(Transferring(heard) for heard in (False, True)),
        *(
            Reconciling(1.0, source, target, commit_requested)
            for source, target in itertools.product(_side_reports(), repeat=2)
            for commit_requested in (False, True)
        ),
        *(Deciding(commit) for commit in (True, False)),
        *(
            Settled(decision, *ended)
            for decision in (Decision.COMMITTED, Decision.ABORTED)
            for ended in itertools.product((False, True), repeat=2)
        ),
    )


def attempt_events() -> tuple[machine.Event, ...]:
    ends = (True, False)
    return (
        TargetReserved(),
        SourceProgressed(),
        CommitRequested(),
        *(PeerGaveUp(is_source, reason="") for is_source in ends),
        *(PeerLeft(is_source, "") for is_source in ends),
        *(
            PeerReconnected(is_source, side.report)
            for is_source in ends
            for side in _side_reports()
        ),
        *(TimePassed(now) for now in (0.0, 2.0)),
        *(DecisionWritten(decision) for decision in (Decision.COMMITTED, Decision.ABORTED)),
        CommitRefused(""),
        *(PeerFinished(is_source) for is_source in ends),
    )


def attempt_transitions() -> Iterator[Transition]:
    """Yield each distinct state transition of `step`, labelled with its event and actions."""
    seen = set[Transition]()
    for state, event in itertools.product(attempt_states(), attempt_events()):
        after, orders = machine.step(state, event)
        was, now = type(state).__name__, type(after).__name__
        done = " + ".join(type(order).__name__ for order in orders)
        move = Transition(
            was, f"{type(event).__name__} / {done}" if done else type(event).__name__, now
        )
        if was != now and move not in seen:
            seen.add(move)
            yield move


def attempt_diagram() -> str:
    lines = state_diagram(attempt_transitions(), "Reserving", "Settled")
    ends = "    Settled --> [*] : source and target have finished / WriteClosed\n"
    return lines.replace("    Settled --> [*]\n", f"    [*] --> Reconciling : a new leader\n{ends}")


# ---- Node states, found by evaluating the coordinator's own rule


def _member(name: str) -> Member:
    return Member(NodeName(name), Incarnation(f"{name}-1"), Endpoint((), 3343, 6600))


def _core_state(is_member: bool, is_linked: bool, is_heard: bool, is_paused: bool) -> CoreState:
    """Build the state of a two-node cluster in which node `a` has the given properties."""
    state = CoreState(CoordinatorConfig(lab="lab", leader="coordinator"), now=0.0)
    votes = VoteConfig(1, ((NodeName("a"), 1), (NodeName("b"), 1)))
    members = (_member("a"), _member("b")) if is_member else (_member("b"),)
    view = View(ViewNumber(1), members, votes)
    state.cache.apply(VIEW, 1, ViewRow(view, view, Term(1)).data())
    node = NodeRow(NodeName("a"), memory_bytes=0, paused=is_paused)
    state.cache.apply(node_key(node.name), 1, node.data())
    for number, member in enumerate((_member("a"), _member("b")), start=1):
        if member.node == "b" or is_linked:
            hello = Hello(
                member.node,
                member.incarnation,
                CLUSTER,
                Term(1),
                ViewNumber(1),
                None,
                member.endpoint,
                0,
                "map",
            )
            state.agents.register(LinkId(number), hello, 0.0)
    for agent in state.agents:
        agent.welcomed = True
        agent.reachable_peers = frozenset({NodeName("a")} if is_heard else ())
    return state


def node_state_table() -> str:
    """Render a table of a node's state for every combination of conditions."""
    lines = [
        "| in the committed view | control link is up | another member receives its heartbeats | "
        "state | state if paused |",
        "|---|---|---|---|---|",
    ]
    for member, linked, heard in itertools.product((True, False), repeat=3):
        known = (member, linked, heard)
        core_states = (
            _core_state(is_member=member, is_linked=linked, is_heard=heard, is_paused=is_paused)
            for is_paused in (False, True)
        )
        states = [state.node_state(NodeName("a")).value for state in core_states]
        cells = ["yes" if yes else "no" for yes in known] + states
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines) + "\n"


DIAGRAMS: Mapping[str, Callable[[], str]] = {
    "source": lambda: migration_diagram(source_states.TRANSITIONS, "Connecting"),
    "target": lambda: migration_diagram(target_states.TRANSITIONS, "Reserving"),
    "attempt": attempt_diagram,
    "node": node_state_table,
}


def regenerate(text: str) -> str:
    """Return `text` with every generated block regenerated.

    Raises KeyError for an unknown block.
    """
    return BLOCK.sub(lambda block: f"{block[1]}{DIAGRAMS[block[2]]()}{block[4]}", text)


def main() -> None:
    if len(sys.argv) > 1:
        path = Path(sys.argv[1])
        path.write_text(regenerate(path.read_text(encoding="utf-8")), encoding="utf-8")
        return
    for name, render in DIAGRAMS.items():
        sys.stdout.write(f"<!-- printed: {name} -->\n{render()}<!-- end -->\n\n")


if __name__ == "__main__":
    main()

"""The chaos generator: produces scenario lines from a seed and snapshots of the cluster.

It has no clock and performs no I/O. Its driver passes in the time and the cluster's state and
executes the returned lines, so the same generator serves simulated and live labs.
"""

import itertools
import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from random import Random

from lab.topology.parts import WITNESS_KINDS
from protocol.names import QuorumMode
from tests.rigs.simulated_chaos.actions import (
    COORDINATOR,
    FAULTS,
    OPERATIONS,
    SAN,
    WITNESS,
    ChaosAction,
)
from tests.rigs.simulated_chaos.snapshot import ActiveMigration, ClusterSnapshot

STEP_FAULT_FRACTION = 0.6
"""The fraction of faults that wait for a migration step."""

OUTAGE_FRACTION = 0.3
"""The fraction of faults that turn a simulated cluster off, if no other fault is active."""

FAULT_DURATIONS_LEASES = ((0.05, 0.5), (0.5, 1.5), (1.5, 4.0), (4.0, 10.0))
"""Ranges of fault durations, in leases: too short to be detected, borderline, long and very
long.
"""

ARMED_TIMEOUT_LEASES = 8.0
"""How long a fault waits for its step before it is injected anyway."""

FAULT_INTERVAL_LEASES, OPERATION_INTERVAL_LEASES = (0.5, 4.0), (0.2, 1.5)
CLEANUP_INTERVAL_LEASES = 4.0
HEALED_WITHIN_LEASES = 1.0


@dataclass(frozen=True, slots=True)
class ChaosConfig:
    """The lab's configuration and the duration of the run."""

    nodes: tuple[str, ...]
    mode: str
    lease_s: float
    duration_s: float
    steps: tuple[str, ...]
    """The migration steps at which faults can be injected."""

    volumes: tuple[str, ...] = ()
    """The shared volumes on the SAN."""

    @property
    def components(self) -> frozenset[str]:
        """The values of `ChaosAction.needs` that this lab satisfies."""
        witness = (WITNESS,) if self.mode in WITNESS_KINDS else ()
        return frozenset(("", *witness, *((SAN,) if self.volumes else ())))


@dataclass(slots=True)
class PendingUndo:
    """A scheduled undo command, and the target that is out of service until it runs."""

    at_s: float
    command: str
    target: str


@dataclass(frozen=True, slots=True)
class ArmedFault:
    """A fault that is waiting for a migration step."""

    action: ChaosAction
    step: str
    role: str
    until_s: float


class ChaosGenerator:
    """Generates the commands of one run.

    Until `is_over`, call `due_lines` at `next_s`, and `step_lines` whenever a migration reaches a
    step.
    """

    def __init__(self, seed: int, config: ChaosConfig) -> None:
        self._random, self._config = Random(f"{seed}/chaos"), config
        self._faults, self._operations = (
            [action for action in kind if action.needs in config.components]
            for kind in (FAULTS, OPERATIONS)
        )
        self._pending_undos: list[PendingUndo] = []
        self._armed: ArmedFault | None = None
        self._seen_steps = set[tuple[int, str]]()
        self._next_fault_s = self._random_time(FAULT_INTERVAL_LEASES, 2 * config.lease_s)
        self._next_operation_s = self._random_time(OPERATION_INTERVAL_LEASES, config.lease_s)
        self._next_cleanup_s = self._after(0.0, CLEANUP_INTERVAL_LEASES)
        self._is_ending = self.is_over = False
        self.healed_s = math.inf
        """When the last fault was healed."""

    def initial_lines(self) -> list[str]:
        """Return the lines that create the VMs: one per node, and a second one on the first
        node.
        """
        nodes = [*self._config.nodes, self._config.nodes[0]]
        return [f"0 vm vm{number} on {node}" for number, node in enumerate(nodes, 1)]

    @property
    def next_s(self) -> float:
        """When `due_lines` should next be called, rounded to milliseconds."""
        undo_times = [undo.at_s for undo in self._pending_undos]
        more = (
            []
            if self._is_ending
            else [self._next_fault_s, self._next_operation_s, self._config.duration_s]
        )
        return min([*undo_times, *more, self._next_cleanup_s])

    def due_lines(self, at_s: float, snapshot: ClusterSnapshot) -> list[str]:
        """Return the lines that are due at `at_s`."""
        if at_s >= self._config.duration_s and not self._is_ending:
            self._wind_down(at_s)
        due = [undo for undo in self._pending_undos if undo.at_s <= at_s]
        self._pending_undos = [undo for undo in self._pending_undos if undo.at_s > at_s]
        commands = [undo.command for undo in due]
        if self._is_ending and not self._pending_undos:
            self.healed_s = min(self.healed_s, at_s)
        if at_s >= self._next_cleanup_s:
            self._next_cleanup_s = self._after(at_s, CLEANUP_INTERVAL_LEASES)
            left = [*self._cleanup_commands(snapshot)]
            self.is_over = self._is_ending and not self._pending_undos and not commands and not left
            commands += left
        if not self._is_ending:
            if at_s >= self._next_operation_s:
                self._next_operation_s = self._random_time(OPERATION_INTERVAL_LEASES, at_s)
                commands += self._start_action(self._choose(self._operations), at_s, snapshot)
            if at_s >= self._next_fault_s:
                self._next_fault_s = self._random_time(FAULT_INTERVAL_LEASES, at_s)
                commands += self._next_fault(at_s, snapshot)
        return [f"{at_s:.3f} {command}" for command in commands]

    def step_lines(self, at_s: float, snapshot: ClusterSnapshot) -> list[str]:
        """Return the armed fault if the migration has reached its step.

        Each step of an attempt counts once.
        """
        migration, armed = snapshot.migration, self._armed
        if migration is None or (migration.attempt, migration.step) in self._seen_steps:
            return []
        self._seen_steps.add((migration.attempt, migration.step))
        if self._is_ending or armed is None or armed.step != migration.step:
            return []
        self._armed = None
        commands = self._start_action(
            armed.action, at_s, snapshot, self._choose_node(armed.role, migration)
        )
        return [
            f"when attempt {migration.attempt} at {migration.step}: {command}"
            for command in commands
        ]

    # ---- random choices

    def _random_time(self, leases: tuple[float, float], from_s: float) -> float:
        return self._after(from_s, self._random.uniform(*leases))

    def _after(self, from_s: float, leases: float) -> float:
        """Return a time after `from_s`, rounded to milliseconds so that it survives a round trip
        through a script.
        """
        return round(from_s + leases * self._config.lease_s + 0.001, 3)

    def _choose(self, actions: Sequence[ChaosAction]) -> ChaosAction:
        return self._random.choices(actions, [candidate.weight for candidate in actions])[0]

    def _next_fault(self, at_s: float, snapshot: ClusterSnapshot) -> list[str]:
        """Inject a fault now or arm it for a step.

        An armed fault that has timed out is injected now.
        """
        armed = self._armed
        if armed is not None:
            if at_s < armed.until_s:
                return []
            self._armed = None
            return self._start_action(armed.action, at_s, snapshot)
        is_whole = not any(undo.target for undo in self._pending_undos)
        if is_whole and self._random.random() < OUTAGE_FRACTION:
            return self._start_outage(at_s)
        action = self._choose(self._faults)
        if self._random.random() >= STEP_FAULT_FRACTION:
            return self._start_action(action, at_s, snapshot)
        role = self._random.choice(["source", "target", "other"])
        until_s = at_s + ARMED_TIMEOUT_LEASES * self._config.lease_s
        self._armed = ArmedFault(action, self._random.choice(self._config.steps), role, until_s)
        return []

    def _start_outage(self, at_s: float) -> list[str]:
        """Turn every host off, or all nodes but one, on which quorum is then forced.

        These are the only faults that take the majority away. The hosts return in any order.
        """
        hosts = self._random.sample(self._config.nodes, len(self._config.nodes))
        if self._random.random() < 0.5:
            afterwards = [f"force-quorum {hosts.pop()}"]
        else:
            afterwards = []
            hosts.append(COORDINATOR)
        for host in hosts:
            restart_s = self._random_time(FAULT_DURATIONS_LEASES[-1], at_s)
            self._pending_undos.append(PendingUndo(restart_s, f"restart {host}", host))
        return [*(f"kill {host}" for host in hosts), *afterwards]

    def _choose_node(self, role: str, migration: ActiveMigration) -> str:
        ends = {"source": migration.source, "target": migration.target}
        others = [node for node in self._config.nodes if node not in ends.values()]
        return ends.get(role) or self._random.choice(others or [migration.source])

    def _start_action(
        self, action: ChaosAction, at_s: float, snapshot: ClusterSnapshot, victim: str = ""
    ) -> list[str]:
        """Return the action's command and schedule its undo, or return nothing if it is not allowed
        now.
        """
        names = self._choose_names(action, snapshot, victim)
        if names is None or not self._is_within_budget(action, names, snapshot):
            return []
        command, undo = action.render(names)
        if undo:
            duration_leases = self._random.uniform(*self._random.choice(FAULT_DURATIONS_LEASES))
            target = names.get(action.target, action.target)
            self._pending_undos.append(
                PendingUndo(self._after(at_s, duration_leases), undo, target)
            )
        return [command]

    def _choose_names(
        self, action: ChaosAction, snapshot: ClusterSnapshot, victim: str
    ) -> dict[str, str] | None:
        """Choose values for the placeholders. Return None if the action has no possible target."""
        nodes, names = self._config.nodes, dict[str, str]()
        if action.command == "cancel":
            return names if snapshot.migration is not None else None
        if "VM" in action.command:
            if not snapshot.owners:
                return None
            names["VM"] = self._random.choice(sorted(snapshot.owners))
        if "VOLUME" in action.command:
            names["VOLUME"] = self._random.choice(self._config.volumes)
        if "MODE" in action.command:
            names["MODE"] = self._random.choice(list(QuorumMode)).value
        owner = snapshot.owners.get(names.get("VM", ""), "")
        names["NODE"] = victim or self._random.choice([node for node in nodes if node != owner])
        names["PEER"] = self._random.choice([node for node in nodes if node != names["NODE"]])
        return names

    # ---- the fault budget

    def _is_within_budget(
        self, action: ChaosAction, names: dict[str, str], snapshot: ClusterSnapshot
    ) -> bool:
        """Return whether the target has no fault yet, and the remaining voters would keep
        quorum.
        """
        if not action.target:
            return True
        target = names.get(action.target, action.target)
        away = {undo.target for undo in self._pending_undos}
        if target in away or (SAN in action.command.split() and self._has_san_fault):
            return False
        if target in (COORDINATOR, SAN):
            return True
        return has_quorum(self._config, away | {target}, snapshot)

    @property
    def _has_san_fault(self) -> bool:
        """Whether a SAN fault is active. A paused or killed SAN cannot be told to cut a path."""
        return any(SAN in undo.command.split() for undo in self._pending_undos)

    # ---- winding down

    def _wind_down(self, at_s: float) -> None:
        """Stop injecting faults, and heal the active ones soon and in random order."""
        self._is_ending, self._armed = True, None
        for undo in self._pending_undos:
            undo.at_s = min(undo.at_s, self._random_time((0.0, HEALED_WITHIN_LEASES), at_s))
        self._next_cleanup_s = self._after(at_s, 2 * HEALED_WITHIN_LEASES)

    def _cleanup_commands(self, snapshot: ClusterSnapshot) -> Iterator[str]:
        """Yield commands that repeat refused undo commands and start VMs that are off."""
        pending = {undo.command for undo in self._pending_undos}
        command = itertools.chain(
            ["start-cluster"] if snapshot.is_cluster_stopped else [],
            (f"add {node}" for node in snapshot.evicted),
            (f"weight {node} 1" for node in snapshot.without_weight),
            (f"start-node {node}" for node in snapshot.stopped),
            (f"resume {node}" for node in snapshot.paused),
            (f"direct {volume}" for volume in snapshot.redirected),
            (f"start {vm}" for vm in snapshot.off if not self._is_ending),
        )
        yield from (word for word in command if word not in pending)


def has_quorum(config: ChaosConfig, away: set[str], snapshot: ClusterSnapshot) -> bool:
    """Return whether the members outside `away`, with the witness, hold a majority of the votes."""
    left = [node for node in config.nodes if node in snapshot.members and node not in away]
    if config.mode == "DiskOnly":
        return bool(left) and WITNESS not in away
    has_witness = config.mode in WITNESS_KINDS
    votes = len(left) + (has_witness and WITNESS not in away)
    return 2 * votes > len(config.nodes) + has_witness

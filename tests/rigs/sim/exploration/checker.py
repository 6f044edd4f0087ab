"""The invariants of every explored state, and the conditions for a healthy one."""

from typing import Any

from protocol.names import Incarnation
from tests.rigs.sim.exploration.world import Coordinator, Machine, World

MAJORITY = 2
ROW_CACHE_SIZE = 4096
"""Size of the cache of decoded rows. Most events change no row."""


class Violation(AssertionError):
    """An invariant was violated."""


class StateChecker:
    """Checks the guests, leases and rows directly, without trusting the cores."""

    def __init__(self) -> None:
        self._row_cache: dict[tuple[str, int], dict[str, Any] | None] = {}

    def check(self, world: World) -> None:
        running = world.running()
        if len(running) > 1:
            raise Violation(f"two copies run: on {' and on '.join(running)}")
        if any(guest.awaits_late_pages for guest in world.running_guests()):
            raise Violation("a copy runs before it knows which of its pages are stale")
        row = self._row(world, "vm/vm")
        if row is None:
            return
        for incarnation in running:
            if row["owner_incarnation"] != incarnation or not row["live"]:
                raise Violation(
                    f"a copy runs on {incarnation}, but the VM's owner is "
                    f"{row['owner_incarnation']} ({'live' if row['live'] else 'stopped'})"
                )
        self._check_leases(world)

    def _check_leases(self, world: World) -> None:
        """Check that no node outside a newly committed view has a lease.

        Each view is checked only once: later a node can get a lease from the next view before that
        is known to be committed.
        """
        view = self._row(world, "view")
        held = None if view is None else view["held_view"]
        if held is None or held["number"] == world.checked_view:
            return
        world.checked_view = held["number"]
        members = {Incarnation(member["incarnation"]) for member in held["members"]}
        for machine in world.alive():
            assert machine.core is not None
            outside = machine.core.incarnation not in members
            if outside and machine.guests.lease_end_s > world.now:
                raise Violation(
                    f"view {held['number']} is committed, but a node outside it has a lease"
                )

    def requires_liveness(self, world: World) -> bool:
        """Return whether a majority of nodes is running and not frozen, and a coordinator runs or
        will start.
        """
        awake = [m for m in world.alive() if m.frozen_until_s <= world.now]
        leaders = [
            s for s in world.coordinators.values() if s.core is not None or s.starts_at_s < 1e9
        ]
        return len(awake) >= MAJORITY and bool(leaders)

    def is_healthy(self, world: World) -> bool:
        return self._is_quiescent(world) and not self.find_problem(world)

    def find_problem(self, world: World) -> str:
        """Return why the state is not healthy, or ""."""
        running, row = world.running(), self._row(world, "vm/vm")
        if row is None or len(running) != 1:
            return f"running copies: {len(running)}; owner: {row and row['owner_incarnation']}"
        for key in list(world.store._rows):
            attempt = self._row(world, key) if key.startswith("attempt/") else None
            if attempt is not None and attempt["ended_at"] is None:
                return f"attempt {attempt['id']} is {attempt['decision']} and has not ended"
        view = self._row(world, "view")
        assert view is not None
        members = {member["incarnation"] for member in view["members"]}
        alive = {m.core.incarnation for m in world.alive() if m.core is not None}
        if not view["held"] or members != alive:
            return (
                f"view {view['number']} has members {sorted(members)}; the running nodes are "
                f"{sorted(alive)}"
            )
        if any(guest.lacks_pages for m in world.alive() for guest in m.guests.by_vm.values()):
            return "pages are missing"
        copies = sum(len(machine.guests.by_vm) for machine in world.alive())
        return "" if copies == 1 else f"{copies} workers exist"

    def _is_quiescent(self, world: World) -> bool:
        """Return whether no process is frozen or about to start, and no message is delayed."""
        processes: list[Machine | Coordinator] = [
            *world.machines.values(),
            *world.coordinators.values(),
        ]
        return not world.delayed and all(
            process.starts_at_s == float("inf")
            and (process.core is None or process.frozen_until_s <= world.now)
            for process in processes
        )

    def _row(self, world: World, key: str) -> dict[str, Any] | None:
        content, _ = world.store._rows.get(key, (None, 0))
        if content is None:
            return None
        cache_key = (key, hash(content))
        if cache_key not in self._row_cache:
            if len(self._row_cache) >= ROW_CACHE_SIZE:
                self._row_cache.clear()
            self._row_cache[cache_key] = dict(world.store.get(key).value or {})
        return self._row_cache[cache_key]

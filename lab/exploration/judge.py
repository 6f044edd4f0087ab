"""The invariants of every explored state, and the conditions for a healthy one."""

from typing import Any

from lab.exploration.world import Machine, Seat, World
from protocol.names import Incarnation

MAJORITY = 2
READ_MAX = 4096
"""Size of the cache of decoded rows. Most events change no row."""


class Broken(AssertionError):
    """An invariant was violated."""


class Judge:
    """Checks the guests, leases and rows directly, without trusting the cores."""

    def __init__(self) -> None:
        self._read: dict[tuple[str, int], dict[str, Any] | None] = {}

    def look(self, world: World) -> None:
        running = world.running()
        if len(running) > 1:
            raise Broken(f"two copies run: on {' and on '.join(running)}")
        if any(guest.lacks_late for guest in world.running_guests()):
            raise Broken("a copy runs before it knows which of its pages are stale")
        row = self._row(world, "vm/vm")
        if row is None:
            return
        for life in running:
            if row["owner_incarnation"] != life or not row["live"]:
                raise Broken(
                    f"a copy runs on {life}, but the VM's owner is {row['owner_incarnation']} "
                    f"({'live' if row['live'] else 'stopped'})"
                )
        self._leases(world)

    def _leases(self, world: World) -> None:
        """Check that no node outside a newly committed view has a lease.

        Each view is checked only once: later a node can get a lease from the next view before that
        is known to be committed.
        """
        view = self._row(world, "view")
        held = None if view is None else view["held_view"]
        if held is None or held["number"] == world.held_seen:
            return
        world.held_seen = held["number"]
        members = {Incarnation(member["incarnation"]) for member in held["members"]}
        for machine in world.alive():
            assert machine.core is not None
            outside = machine.core.incarnation not in members
            if outside and machine.guests.lease_end_s > world.now:
                raise Broken(
                    f"view {held['number']} is committed, but a node outside it has a lease"
                )

    def is_promised(self, world: World) -> bool:
        """Return whether a majority of nodes is running and not frozen, and a coordinator runs or
        will start.
        """
        awake = [m for m in world.alive() if m.frozen_until_s <= world.now]
        leaders = [s for s in world.seats.values() if s.core is not None or s.starts_at_s < 1e9]
        return len(awake) >= MAJORITY and bool(leaders)

    def is_well(self, world: World) -> bool:
        return self._is_still(world) and not self.why(world)

    def why(self, world: World) -> str:
        """Return why the state is not healthy, or ""."""
        running, row = world.running(), self._row(world, "vm/vm")
        if row is None or len(running) != 1:
            return f"running copies: {len(running)}; owner: {row and row['owner_incarnation']}"
        for key in list(world.store._kept):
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
        if any(guest.lacks_pages for m in world.alive() for guest in m.guests.there.values()):
            return "pages are missing"
        copies = sum(len(machine.guests.there) for machine in world.alive())
        return "" if copies == 1 else f"{copies} workers exist"

    def _is_still(self, world: World) -> bool:
        """Return whether no process is frozen or about to start, and no message is delayed."""
        places: list[Machine | Seat] = [*world.machines.values(), *world.seats.values()]
        return not world.late and all(
            place.starts_at_s == float("inf")
            and (place.core is None or place.frozen_until_s <= world.now)
            for place in places
        )

    def _row(self, world: World, key: str) -> dict[str, Any] | None:
        content, _ = world.store._kept.get(key, (None, 0))
        if content is None:
            return None
        known = (key, hash(content))
        if known not in self._read:
            if len(self._read) >= READ_MAX:
                self._read.clear()
            self._read[known] = dict(world.store.get(key).value or {})
        return self._read[known]

"""Exhaustive exploration with few deviations; `make explore` goes deeper."""

import gc
import pickle
from dataclasses import replace

import pytest

from agent.vm import holds
from tests.rigs.sim.exploration import execution, guests
from tests.rigs.sim.exploration.deviations import Budget, apply, deviations
from tests.rigs.sim.exploration.explorer import Explorer
from tests.rigs.sim.exploration.fingerprint import ID_FIELDS, IGNORED_FIELDS, fingerprint
from tests.rigs.sim.exploration.stories import SCENARIOS, formed_cluster
from tests.rigs.sim.exploration.world import World

NOTHING = Budget(crashes=0, messages=0, expiries=0, leaders=0, total=1)
ONE_OF = {
    "crash": replace(NOTHING, crashes=1),
    "lost lease": replace(NOTHING, expiries=1),
    "new leader": replace(NOTHING, leaders=1),
}


def _only_beats(world: World) -> bool:
    """Return whether a heartbeat is next, so that a fault now equals one just after it."""
    return bool(world.queue) and world.queue[0].kind == "beat"


@pytest.fixture(scope="module")
def calm() -> bytes:
    return pickle.dumps(formed_cluster())


@pytest.mark.parametrize("fault", ONE_OF)
@pytest.mark.parametrize("scenario", SCENARIOS, ids=lambda scenario: scenario.name)
@pytest.mark.slow
def test_one_fault_at_any_point_leaves_one_running_copy(scenario, fault):
    explorer = Explorer(lambda world: scenario.allows_faults(world) and not _only_beats(world))
    explorer.explore(scenario.begin(), ONE_OF[fault])
    tally = explorer.stats
    assert tally.violations == []
    assert tally.is_complete
    assert tally.states > 20


def test_copies_of_a_state_evolve_identically(calm):
    first, other = pickle.loads(calm), pickle.loads(calm)
    for _ in range(200):
        execution.step(first)
        execution.step(other)
        assert fingerprint(first) == fingerprint(other)


def test_idle_cluster_cycles_through_a_finite_set_of_states(calm):
    world, seen = pickle.loads(calm), set()
    for _ in range(400):
        execution.step(world)
        if not world.queue:
            seen.add(fingerprint(world))
    before = len(seen)
    for _ in range(400):
        execution.step(world)
        if not world.queue:
            seen.add(fingerprint(world))
    assert len(seen) == before


def _attribute_names(world):
    """Return the attribute names of all objects that are reachable from a state."""
    names, visited, pending = set(), set(), [world]
    while pending:
        value = pending.pop()
        if id(value) in visited or callable(value):
            continue
        visited.add(id(value))
        names.update(getattr(value, "__dict__", ()), getattr(value, "__slots__", ()))
        pending += gc.get_referents(value)
    return names


def test_fingerprint_tables_name_existing_attributes():
    """A renamed attribute would otherwise silently keep equal states from being merged."""
    world = SCENARIOS[0].begin()
    names = set(world.store.get("view").value)
    for _ in range(150):
        execution.step(world)
        names |= _attribute_names(world)
    assert {*IGNORED_FIELDS, *ID_FIELDS} - names == set()


def test_each_deviation_leads_to_another_state(calm):
    world = pickle.loads(calm)
    while not any(item.kind == "told" for item in world.queue[:1]):
        execution.step(world)
    kept = pickle.dumps(world)
    met = [fingerprint(world)]
    for deviation in deviations(world, Budget()):
        child: World = pickle.loads(kept)
        apply(child, deviation)
        met.append(fingerprint(child))
    assert len(set(met)) == len(met) > 8


def test_explorer_catches_guests_that_ignore_their_lease(monkeypatch):
    monkeypatch.setattr(guests, "may_run", lambda held, end_s, now: not held)
    scenario = next(scenario for scenario in SCENARIOS if scenario.name == "hand-over")
    explorer = Explorer(scenario.allows_faults, stops_at_first=True)
    explorer.explore(scenario.begin(), ONE_OF["lost lease"])
    (words, trail), *_ = explorer.stats.violations
    assert "copies run" in words or "a copy runs on" in words or "has a lease" in words
    assert "freeze" in trail[0]
    assert holds.may_run is not guests.may_run

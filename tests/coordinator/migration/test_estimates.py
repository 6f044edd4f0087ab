"""Migration and drain estimates through the core, from samples of guest writes."""

from dataclasses import replace
from typing import Any

import pytest

from coordinator.membership.pauses import PauseNode
from coordinator.migration.estimates import EstimateDrain, EstimateVm
from coordinator.migration.migrate_request import MigrateVm
from coordinator.requests import Accepted, Declined, Unknown
from coordinator.vms.lifecycle import StopVm
from protocol.error_codes import ErrorCode
from protocol.names import AttemptId, NodeName, Verify, VmName
from tests.coordinator.builders import SQL, A, B, spec
from tests.coordinator.driver import World, formed, with_vm
from tests.coordinator.migration.samples import FORECAST, WINDOWS, answer
from tests.support.coordinator.migration_estimates import last, orders


def says(world: World, node: str, **fields: Any) -> None:
    world[node].send(answer(orders(world)[-1], **fields))
    world.drain()


def declined(world: World, **fields: Any) -> Declined:
    refusal = world.ask(EstimateVm(SQL, **fields))
    assert isinstance(refusal, Declined)
    assert orders(world) == []
    return refusal


# ---- a VM


def test_estimate_samples_owner_node_and_returns_its_forecasts() -> None:
    world = with_vm(formed())
    assert world.ask(EstimateVm(SQL, B, "", (("rate_bytes_per_s", 118_000_000),), 2.0)) is None
    (order,) = orders(world)
    assert (order.vm, order.policies, order.longest_s) == (SQL, (), 2.0)
    assert order.options.rate_bytes_per_s == 118_000_000
    assert order.incarnation == world["a"].incarnation

    says(world, "a")

    reply = last(world)
    assert isinstance(reply, Accepted)
    assert (reply.body["source"], reply.body["target"]) == (A, B)
    assert [row["policy"] for row in reply.body["policies"]] == ["2008r2", "clark"]
    assert world.running()["a"] == [SQL], "nothing is moved"


def test_estimate_without_target_chooses_another_node() -> None:
    world = with_vm(formed())
    world.ask(EstimateVm(SQL))
    says(world, "a")

    assert last(world).body["target"] in (B, "c")


def test_estimate_for_unknown_vm_or_node_is_refused() -> None:
    world = with_vm(formed())

    refusal = world.ask(EstimateVm(VmName("ghost")))
    assert isinstance(refusal, Declined)
    assert (refusal.status, refusal.code) == (404, "unknown-vm")
    assert declined(world, target=NodeName("z")).code == "unknown-node"


def test_estimate_for_offline_vm_is_refused() -> None:
    world = with_vm(formed())
    world.ask(StopVm(SQL))
    world.after(1.0)

    assert declined(world).message.startswith("VM sql01 is Offline")


def test_estimate_is_refused_if_source_is_disconnected() -> None:
    world = with_vm(formed())
    world.disconnect("a")
    world.after(0.1)

    assert declined(world).code == "source-unreachable"


@pytest.mark.parametrize(
    ("fields", "code"),
    [
        ({"target": A}, "same-node"),
        ({"policy": "wish"}, "unknown-policy"),
        ({"options": (("streams", 99),)}, "bad-transfer-options"),
    ],
)
def test_estimate_with_invalid_target_policy_or_options_is_refused(
    fields: dict[str, Any], code: str
) -> None:
    assert declined(with_vm(formed()), **fields).code == code


def test_a_target_that_is_paused_is_refused() -> None:
    world = with_vm(formed())
    world.ask(PauseNode(B, False))

    assert declined(world, target=B).code == "node-paused"


def test_sampling_failure_is_returned_with_the_nodes_reason() -> None:
    world = with_vm(formed())
    world.ask(EstimateVm(SQL, B))

    says(world, "a", windows=(), forecasts=(), reason="The guest stands still.")

    assert last(world) == Declined(ErrorCode.NOT_SAMPLED, "The guest stands still.")


def test_estimate_times_out_if_node_does_not_answer() -> None:
    world = with_vm(formed())
    world.ask(EstimateVm(SQL, B))
    world.after(5.0)
    assert world.answers.get(max(world.answers)) is None or not isinstance(last(world), Declined)

    world.after(15.0)

    assert isinstance(last(world), Declined)
    assert last(world).code == "not-sampled"


def test_forecast_from_wrong_node_or_for_unknown_request_is_ignored() -> None:
    world = with_vm(formed())
    world.ask(EstimateVm(SQL, B))
    order = orders(world)[0]
    before = dict(world.answers)

    world["b"].send(answer(order, incarnation=world["b"].incarnation))
    world["a"].send(answer(order, request=99))
    world.drain()

    assert world.answers == before


def test_pending_estimate_is_answered_when_leader_resigns() -> None:
    world = with_vm(formed())
    world.ask(EstimateVm(SQL, B))
    world.disconnect("a", "b", "c")

    world.after(15.0)

    assert isinstance(last(world), Unknown | Declined)


@pytest.mark.parametrize(("pass_s", "longest_s"), [(0.1, 1.0), (2.0, 2.0), (60.0, 5.0)])
def test_sampling_window_is_first_round_duration_within_limits(
    pass_s: float, longest_s: float
) -> None:
    world = with_vm(formed())

    world.ask(EstimateVm(SQL, B, "", (("rate_bytes_per_s", int(spec().memory_bytes / pass_s)),)))

    assert orders(world)[0].longest_s == pytest.approx(longest_s, rel=0.05)


# ---- a drain


def test_drain_estimate_covers_vms_in_order_and_sums_their_times() -> None:
    world = with_vm(with_vm(formed(), "sql01"), "web01")
    world.ask(EstimateDrain(A))
    asked = orders(world)
    assert [order.vm for order in asked] == ["sql01", "web01"]
    assert all(order.is_brief for order in asked)

    for order in asked:
        world["a"].send(answer(order))
    world.drain()

    body = last(world).body
    assert body["order"] == ["sql01", "web01"]
    assert {row["target"] for row in body["vms"]} <= {"b", "c"}
    assert body["total_s"]["likely"] == pytest.approx(2 * FORECAST.total_s.likely)
    assert (body["concurrent_migrations"], body["stay"]) == (1, [])


def test_drain_estimate_reports_unsampled_vm_and_covers_the_rest() -> None:
    world = with_vm(with_vm(formed(), "sql01"), "web01")
    world.ask(EstimateDrain(A))
    first, second = orders(world)

    world["a"].send(answer(first))
    world["a"].send(answer(second, windows=(), forecasts=(), reason="It stands still."))
    world.drain()

    body = last(world).body
    assert (body["order"], body["stay"]) == (
        ["sql01"],
        [{"vm": "web01", "reason": "It stands still."}],
    )


def test_drain_estimate_of_empty_node_is_zero() -> None:
    world = formed()
    world.ask(EstimateDrain(A))

    assert last(world).body["total_s"] == {"likely": 0, "least": 0, "most": 0, "limit": 0}


def test_a_drain_of_an_unknown_node_is_refused() -> None:
    refusal = formed().ask(EstimateDrain(NodeName("z")))

    assert isinstance(refusal, Declined)
    assert refusal.code == "unknown-node"


# ---- attempts


def foreseeing() -> World:
    world = with_vm(formed())
    state = world.core._context.state
    state.config = replace(state.config, forecasts=True)
    return world


MOVE = MigrateVm(SQL, B, "2008r2", Verify.OFF)


def test_source_is_sampled_during_reservation_and_prediction_is_recorded() -> None:
    world = foreseeing()
    world["b"].reserves = False
    world.ask(MOVE)
    (order,) = orders(world)
    assert order.policies == ("2008r2",)
    world["a"].send(answer(order))
    world.drain()
    assert world.attempt(1)["predicted"]["total_s"] == FORECAST.total_s.likely, "already"


def test_prediction_arriving_after_completion_is_stored() -> None:
    world = foreseeing()
    world.ask(MOVE)
    world.after(1.0)
    assert world.attempt(1)["outcome"] == "completed"
    assert world.attempt(1)["predicted"] is None

    says(world, "a")

    assert world.attempt(1)["predicted"]["policy"] == "2008r2"
    assert world.attempt(1)["explained"]["errors"]["rounds"] != 0
    assert world.row("attempt/000000001")["predicted"]["zero_share"] == 0.0


def test_prediction_arriving_during_attempt_is_stored_at_its_end() -> None:
    world = foreseeing()
    world["a"].requests_commit = False
    world.ask(MOVE)
    says(world, "a")
    world["a"].request_commit(world["a"].sources[AttemptId(1)])
    world.drain()
    world.after(1.0)

    assert world.attempt(1)["outcome"] == "completed"
    assert world.row("attempt/000000001")["predicted"]["forecast"]["policy"] == "2008r2"


def test_failed_sampling_leaves_no_prediction() -> None:
    world = foreseeing()
    world.ask(MOVE)

    says(world, "a", windows=(), forecasts=(), reason="It stands still.")
    world.after(1.0)

    assert world.attempt(1)["predicted"] is None


def test_migration_is_not_sampled_when_forecasts_are_disabled() -> None:
    world = with_vm(formed())
    world.ask(MOVE)

    assert orders(world) == []


def test_samples_from_estimate_are_reused_by_next_attempt() -> None:
    """The attempt itself can sample only while the target reserves memory."""
    world = foreseeing()
    world.ask(EstimateVm(SQL, B))
    says(world, "a")

    world.ask(MOVE)

    assert orders(world)[-1].known == WINDOWS


def test_samples_from_migration_replace_those_of_older_estimate() -> None:
    world = foreseeing()
    world.ask(EstimateVm(SQL, B))
    says(world, "a")
    world.ask(MOVE)
    says(world, "a", windows=WINDOWS[:1])
    world.after(1.0)
    assert world.attempt(1)["outcome"] == "completed"

    world.ask(MigrateVm(SQL, A, "2008r2", Verify.OFF))

    assert orders(world)[-1].known != WINDOWS
    assert orders(world)[-1].known

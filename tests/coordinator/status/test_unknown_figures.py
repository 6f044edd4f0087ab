"""A figure that the coordinator does not know is null, and has no metric."""

import pytest

from tests.coordinator.builders import SQL
from tests.coordinator.driver import formed, with_vm

FIGURES = ("dirty_bytes_per_s", "busy_processors", "sent_bytes_per_s", "memory_demand_bytes")


@pytest.mark.parametrize("figure", FIGURES)
def test_vm_on_a_disconnected_node_has_no_figures(figure):
    world = with_vm(formed())
    world.after(2)

    world.disconnect("a")

    assert world.vm(SQL)[figure] is None


@pytest.mark.parametrize("figure", FIGURES)
def test_vm_that_is_off_uses_nothing(figure):
    assert with_vm(formed(), start=False).vm(SQL)[figure] == 0


def test_cache_of_a_disconnected_node_is_not_known():
    world = formed()

    world.disconnect("a")

    assert world.node("a")["memory_kept_bytes"] is None
    assert world.node("b")["memory_kept_bytes"] == 0

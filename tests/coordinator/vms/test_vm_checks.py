import pytest

from coordinator.vms import vm_checks
from coordinator.vms.create_request import CreateVm
from coordinator.vms.lifecycle import StartVm
from coordinator.vms.reconfigure import SetVm
from protocol.names import Fill, VmName, VmSpec, Workload
from protocol.units import exact_size
from tests.coordinator.builders import spec
from tests.coordinator.driver import formed
from tests.coordinator.operating import accepted
from tests.coordinator.plan_harness import NODE_BYTES, PlanHarness


@pytest.mark.parametrize(
    ("size", "fragments"),
    [
        (0, ("0 bytes", "at least 4096")),
        (-4096, ("-4096 bytes", "at least 4096")),
        (1, ("1 byte ", "add a unit")),
        (5000, ("5000 bytes", "use 4096 or 8192.")),
        (
            NODE_BYTES + 4096,
            (exact_size(NODE_BYTES + 4096), f"largest has {exact_size(NODE_BYTES)}", "at most"),
        ),
    ],
)
def test_invalid_memory_size_is_refused(size: int, fragments: tuple[str, ...]) -> None:
    refusal = vm_checks.check_spec(PlanHarness().state, spec(size))

    assert refusal is not None
    assert refusal.status == 422
    assert all(word in refusal.message for word in fragments), refusal.message
    assert "4096 or 4096" not in refusal.message


@pytest.mark.parametrize(("rate", "working_set"), [(-1, 0), (0, -1), (0, 8 * 4096 + 1)])
def test_a_workload_that_does_not_fit_its_vm_is_refused(rate: int, working_set: int) -> None:
    work = Workload("hotspot", rate, working_set)
    refusal = vm_checks.check_spec(PlanHarness().state, VmSpec(8 * 4096, work, Fill.ZERO, 1))

    assert refusal is not None
    assert refusal.code == "bad-workload"
    assert "0 to 32768 bytes" in refusal.message


def test_every_size_from_one_page_to_the_largest_node_is_possible() -> None:
    state = PlanHarness().state
    for size in (4096, 8192, NODE_BYTES - 4096, NODE_BYTES):
        assert vm_checks.check_spec(state, spec(size)) is None


def test_vm_name_length_and_characters_are_validated() -> None:
    for name in ("sql01", "SQL-01_a.b", "x" * 100, "a/b", "a b", "ü"):
        assert vm_checks.check_vm_name(VmName(name)) is None
    for name in ("", "..", "x" * 101, " ", "sql01\n", "a\tb"):
        refusal = vm_checks.check_vm_name(VmName(name))
        assert refusal is not None, name
        assert "printable" in refusal.message


def test_ledger_workload_without_disk_is_refused() -> None:
    refusal = vm_checks.check_spec(
        PlanHarness().state, VmSpec(8 * 4096, Workload("ledger"), Fill.ZERO, 1)
    )

    assert refusal is not None
    assert (refusal.status, refusal.code) == (422, "no-disk")
    assert refusal.is_lab_limit
    assert "the VM has none: give it a disk on a shared volume" in refusal.message


def test_strict_cluster_compares_a_vm_with_the_nodes_only_when_it_starts():
    world = formed(strict=True)
    create = CreateVm("large", spec(1 << 40), "a", start=False)

    accepted(world, create)
    accepted(world, SetVm("large", {"memory": 2 << 40}))

    assert world.ask(StartVm("large")).code == "no-memory"
    assert world.ask(SetVm("large", {"memory": 1 << 50})).code == "too-large"
    assert formed().ask(create).code == "too-large"

import pytest
import typer

from lab.bench import Part
from lab.bench.loads import LOADS, RECORDS, Load
from lab.bench.migration.comparisons import BY_NAME, COMPARISONS, Comparison
from lab.bench.migration.goals import COMPARISONS as OF_GOALS
from lab.bench.runner import parse_goals, select_benchmarks
from protocol.workload import parse_workload


@pytest.mark.parametrize("comparison", [*COMPARISONS, *OF_GOALS], ids=lambda one: one.name)
def test_the_cases_of_a_comparison_have_names_of_their_own(comparison: Comparison) -> None:
    names = [case.name for case in comparison.cases]

    assert len(set(names)) == len(names)


@pytest.mark.parametrize("load", [*LOADS, RECORDS], ids=lambda one: one.name)
@pytest.mark.parametrize("memory_bytes", [16 << 20, 1 << 30])
def test_a_load_is_a_workload_that_fits_the_vm(load: Load, memory_bytes: int) -> None:
    workload = parse_workload(load.workload(memory_bytes))

    assert workload.set_bytes <= memory_bytes // 2
    assert workload.rate_bytes_per_s == load.rate_bytes_per_s


def test_parts_and_comparisons_do_not_share_a_name() -> None:
    assert not {part.value for part in Part} & BY_NAME.keys()


def test_names_are_measured_once_and_in_their_order() -> None:
    assert select_benchmarks(["rounds", "scale", "rounds"]) == ["rounds", "scale"]


def test_goals_are_chosen_by_name_and_what_is_none_is_refused() -> None:
    assert parse_goals("") == []
    assert parse_goals("blackout, post-copy") == ["blackout", "post-copy"]
    with pytest.raises(
        typer.BadParameter, match="unknown goal 'speed': choose from page-path, total"
    ):
        parse_goals("speed")


def test_all_parts_and_the_curves_of_marking_are_measured_when_nothing_is_named() -> None:
    assert select_benchmarks([]) == [*(part.value for part in Part), "marking"]

import pytest
import typer

from lab.bench import Part
from lab.bench.loads import LOADS, RECORDS, Load
from lab.bench.migration.comparisons import BY_NAME, COMPARISONS, Comparison
from lab.bench.migration.goals import COMPARISONS as OF_GOALS
from lab.bench.runner import parse_goals, select_benchmarks
from protocol.workload import parse_workload


@pytest.mark.parametrize("comparison", [*COMPARISONS, *OF_GOALS], ids=lambda one: one.name)
def test_case_names_are_unique_within_a_comparison(comparison: Comparison) -> None:
    names = [case.name for case in comparison.cases]

    assert len(set(names)) == len(names)


@pytest.mark.parametrize("load", [*LOADS, RECORDS], ids=lambda one: one.name)
@pytest.mark.parametrize("memory_bytes", [16 << 20, 1 << 30])
def test_loads_parse_as_workloads_that_fit_the_vm(load: Load, memory_bytes: int) -> None:
    workload = parse_workload(load.workload(memory_bytes))

    assert workload.set_bytes <= memory_bytes // 2
    assert workload.rate_bytes_per_s == load.rate_bytes_per_s


def test_parts_and_comparisons_do_not_share_a_name() -> None:
    assert not {part.value for part in Part} & BY_NAME.keys()


def test_benchmark_selection_drops_duplicates_and_keeps_order() -> None:
    assert select_benchmarks(["rounds", "scale", "rounds"]) == ["rounds", "scale"]


def test_goals_are_parsed_by_name_and_unknown_names_rejected() -> None:
    assert parse_goals("") == []
    assert parse_goals("blackout, post-copy") == ["blackout", "post-copy"]
    with pytest.raises(
        typer.BadParameter, match="unknown goal 'speed': choose from page-path, total"
    ):
        parse_goals("speed")


def test_default_selection_is_all_parts_and_the_marking_benchmark() -> None:
    assert select_benchmarks([]) == [*(part.value for part in Part), "marking"]

"""The cmdlets that choose, sort, group and count."""

import pytest

from tests.cli.powershell.scripting import run
from tests.cli.powershell.test_evaluator import NODES


@pytest.mark.parametrize(
    ("script", "names"),
    [
        ("$nodes | ? { $_.State -eq 'up' }", "node1"),
        ("$nodes | ? State -ne Up", "node2"),
        ("$nodes | where Vms", "node1"),
        ("$nodes | sort Vms", "node2 node1"),
        ("$nodes | sort { -$_.Vms }", "node1 node2"),
        ("$nodes | sort Name -Descending", "node2 node1"),
        ("$nodes | select -First 1", "node1"),
        ("$nodes | select -Last 1", "node2"),
        ("$nodes | select Name -Skip 1", "node2"),
    ],
)
def test_objects_are_chosen_and_sorted(script: str, names: str) -> None:
    assert run(NODES, f"{script} | % Name").output == names.split()


def test_properties_are_chosen_renamed_and_expanded() -> None:
    ran = run(
        NODES, "$nodes | select n*, @{n='Half'; e={$_.Vms / 2}} | ft", "$nodes | select -exp State"
    )

    assert ran.output[0].text.split()[4:] == ["node1", "1.5", "node2", "0"]
    assert ran.output[1:] == ["Up", "Down"]


def test_the_same_is_put_out_once() -> None:
    assert run("3, 1, 3 | sort -Unique; 'b', 'a', 'b' | select -Unique").output == [1, 3, "b", "a"]


def test_groups_are_counted_and_keep_their_objects() -> None:
    ran = run(
        NODES,
        '$g = $nodes + $nodes[0] | group State; $g | % { "$($_.Name) $($_.Count)" }',
        "$g[1].Group.Name",
    )

    assert ran.output == ["Down 1", "Up 2", "node1", "node1"]


def test_objects_are_measured() -> None:
    ran = run(
        NODES,
        "$m = $nodes | measure Vms -Sum -Average; $m.Count; $m.Sum; $m.Average",
        "@() | measure | % Count",
    )

    assert ran.output == [2, 3, 1.5, 0]

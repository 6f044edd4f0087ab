"""Scripts become trees, and what is not known here is named with its place."""

import pytest

from cli.powershell import tree
from cli.powershell.errors import Place, ScriptError, Unfinished
from cli.powershell.parsing import parse


def test_a_line_of_the_guide_is_a_pipeline_of_two_commands() -> None:
    (line,) = parse('Get-Cluster | %{$_.EnableSharedVolumes="Enabled"}').statements

    match line:
        case tree.Pipeline((tree.Command("Get-Cluster"), tree.Command("%", (argument,)))):
            assert isinstance(argument.value, tree.Block)
            (inner,) = argument.value.statements
        case _:
            raise AssertionError(line)
    assert inner == tree.Assignment(
        tree.Member(tree.Variable("_"), tree.Constant("EnableSharedVolumes"), Place(1, 20)),
        "=",
        tree.Pipeline((tree.Constant("Enabled"),)),
        Place(1, 17),
    )


def test_a_colon_joins_a_parameter_and_its_value() -> None:
    (line,) = parse("Get-X -Wait:3 -All").statements

    assert isinstance(line, tree.Pipeline)
    assert isinstance(line.stages[0], tree.Command)
    assert [(one.parameter, one.value) for one in line.stages[0].arguments] == [
        ("Wait", tree.Constant(3)),
        ("All", None),
    ]


@pytest.mark.parametrize(
    ("script", "construct"),
    [
        ("switch -file x { 1 { 'a' } }", "switch"),
        ("class X { }", "class"),
        ("[math]::Round(1.5)", "a type as a value"),
        ("[math]::Pi", "[math]"),
        ("Get-X && Get-Y", "&&"),
        ("try { 1 } catch [System.Exception] { 2 }", "a catch of one type"),
        ("Get-X 2>&1", "2>&1"),
        ("Get-X @arguments", "@arguments"),
        ("trap { 1 }", "trap"),
    ],
)
def test_what_is_outside_of_the_subset_is_named_with_its_line(script: str, construct: str) -> None:
    with pytest.raises(ScriptError) as caught:
        parse(f"$x = 1\n{script}")

    assert str(caught.value).startswith("line 2, column ")
    assert construct in str(caught.value)


@pytest.mark.parametrize(
    ("script", "place"), [("Get-X 'a'b", Place(1, 10)), ('$x = 1\n"a" "b"', Place(2, 1))]
)
def test_what_is_no_powershell_is_told_where_it_begins(script: str, place: Place) -> None:
    with pytest.raises(ScriptError) as caught:
        parse(script)

    assert caught.value.place == place


@pytest.mark.parametrize("script", ["Get-X |", "Get-X -Name a,", "$x =", "if ($a) {", "1 +"])
def test_a_script_that_wants_more_says_so(script: str) -> None:
    with pytest.raises(Unfinished):
        parse(script)


def test_nesting_has_an_end() -> None:
    with pytest.raises(ScriptError, match="too deep"):
        parse("(" * 3000 + ")" * 3000)

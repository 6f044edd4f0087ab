"""Methods of values, and `switch`."""

from pathlib import Path

import pytest

from cli.powershell.methods import TABLE
from tests.cli.powershell.scripting import run


@pytest.mark.parametrize(
    ("script", "output"),
    [
        ("(3).ToString() + 'x'; $true.ToString()", ["3x", "True"]),
        ("'a,b;c'.Split(',;'); 'a b'.Split()", ["a", "b", "c", "a", "b"]),
        ("'node1'.Replace('node', 'n').toupper(); ' x'.Trim(); 'xax'.Trim('x')", ["N1", "x", "a"]),
        ("'abc'.Substring(1); 'abc'.Substring(0, 2); 'abc'.IndexOf('c')", ["bc", "ab", 2]),
        ("'abc'.Contains('b'); 'abc'.Contains('B'); 'ab'.StartsWith('a')", [True, False, True]),
        (
            "'7'.PadLeft(3, '0'); ('a', 'b').Contains('b'); ('a', 'b').ToUpper()",
            ["007", True, "A", "B"],
        ),
        ("$h = @{a=1}; $h.Add('b', 2); $h.Remove('A'); $h.ContainsKey('B'); $h.Count", [True, 1]),
        ("Write-Output ('a-b'.Split('-')[1])", ["b"]),
        ("$x = 'q'; Write-Output $x.ToUpper()", ["Q"]),
    ],
)
def test_a_value_has_the_methods_of_the_table(script: str, output: list[object]) -> None:
    ran = run(script)

    assert (ran.output, ran.complaints) == (output, [])


@pytest.mark.parametrize(
    ("script", "says"),
    [
        ("'x'.GetType()", "this value has no method GetType(): there are Contains, EndsWith"),
        ("$nothing.Trim()", "there is nothing whose Trim() could be called"),
        ("'x'.Replace('a')", "Replace() takes 2 arguments, not 1"),
        ("'x'.Substring()", "Substring() takes 1 to 2 arguments, not 0"),
        ("'x'.Substring(2)", "no part from 2"),
        ("'x'.PadLeft(999999999)", "too long"),
        ("'x'.Replace('', 'y')", "an empty text"),
    ],
)
def test_what_a_value_cannot_do_is_said_in_a_sentence(script: str, says: str) -> None:
    (complaint,) = run(script).complaints

    assert says in complaint


def test_the_document_has_the_whole_table() -> None:
    document = (Path(__file__).parents[3] / "docs/reference/powershell.md").read_text()

    for owner, methods in TABLE.items():
        names = " ".join(f"`{name}`" for name in sorted(methods))
        assert f"| {owner} | {names} |" in document


@pytest.mark.parametrize(
    ("script", "lines"),
    [
        (
            "switch (3) { 1 { 'one' } {$_ -gt 2} { 'big' } 3 { 'three' } default { 'none' } }",
            "big three",
        ),
        ("switch ('node1', 'x') { 'NODE1' { 'a' } default { 'b' } }", "a b"),
        ("switch -wildcard ('node1') { 'node*' { 'n' } 'x' { 'x' } }", "n"),
        ("switch -regex -casesensitive ('ab') { 'A' { 1 } '^a' { 2 } }", "2"),
        ("switch (1, 2, 3) { 1 { 'a'; continue } 2 { 'b'; break } default { 'z' } }", "a b"),
        ("function f { switch (1) { 1 { return 'r' } }; 'no' }; f", "r"),
        ("switch ($null) { default { 'never' } }; 'end'", "end"),
    ],
)
def test_a_switch_runs_all_that_fits(script: str, lines: str) -> None:
    ran = run(script)

    assert (ran.shown.split(), ran.complaints) == (lines.split(), [])

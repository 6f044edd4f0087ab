"""What is typed reaches the grammar in its own words, and keeps its places."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cli.powershell.errors import Place, ScriptError, Unfinished
from cli.powershell.source import spell


@pytest.mark.parametrize(
    ("typed", "spelled"),
    [
        ("Test-Cluster -Node server1,server2", 'Test-Cluster -Node "server1","server2"'),
        ("select Name, @{n='x'}, State", 'select "Name", @{n=\'x\'}, "State"'),
        ("Move-X –Name “vm 1”", 'Move-X -Name "vm 1"'),
        ("Get-X vm$i", 'Get-X "vm$i"'),
        ("1..3", "1 .. 3"),
        ("$x = 2KB", "$x = 2048"),
        ("{ param($a) $a }", "{ param($a); $a }"),
        ("1 <# 2 #> + 3 # 4", "1   + 3  "),
        ('"$(select a,b) a,b"', '"$(select "a","b") a,b"'),
    ],
)
def test_what_the_grammar_does_not_know_is_written_out(typed: str, spelled: str) -> None:
    assert spell(typed).text == spelled


@pytest.mark.parametrize(
    "typed",
    [
        "$a.Name, $b[0], 1, 2.5",
        "@{a=1; b=$x, 2}",
        "function f([int]$a, [string]$b = 'x') { $a }",
        "[Parameter(Mandatory=$true, Position=0)]",
        '"a, b (""c"" `" $d"',
        "@'\na, b ' }\n'@",
    ],
)
def test_everything_else_stays_as_it_is(typed: str) -> None:
    assert spell(typed).text == typed


def test_a_place_is_where_it_was_typed() -> None:
    typed = "select a,b |\n  sort c,d"
    source = spell(typed)

    assert source.place(source.text.index("sort")) == Place(2, 3)
    assert source.place(source.text.index('"d"')) == Place(2, 10)


@pytest.mark.parametrize(
    ("typed", "says"),
    [
        ("if ($a) {\n  1", "line 1, column 9: the { is never closed"),
        ('"a $(', "line 1, column 5: the ( is never closed"),
        ('x\n "abc', 'line 2, column 2: the " is never closed'),
        ("'abc", "line 1, column 1: the ' is never closed"),
    ],
)
def test_what_is_open_may_go_on(typed: str, says: str) -> None:
    with pytest.raises(Unfinished, match="never closed") as caught:
        spell(typed)

    assert str(caught.value) == says


def test_a_bracket_that_closes_nothing_is_told() -> None:
    with pytest.raises(ScriptError, match=r"^line 1, column 6: this } closes nothing$"):
        spell("@(1, }")


@given(st.text(alphabet="ab1 ,;'\"$(){}[]@.`-\n|>#“–", max_size=30))
def test_any_text_is_spelled_or_refused_and_every_place_is_in_it(typed: str) -> None:
    try:
        source = spell(typed)
    except ScriptError:
        return

    lines = typed.split("\n")
    for at in range(len(source.text) + 1):
        place = source.place(at)
        assert 1 <= place.column <= len(lines[place.line - 1]) + 1

from pathlib import Path

import pytest

from lab.verify.scenarios.script import parse
from lab.verify.scenarios.script_checks import COMMANDS, find_error

LANGUAGE = Path(__file__).parents[4] / "docs/reference/scenarios.md"


@pytest.mark.parametrize(
    ("text", "fragment"),
    [
        ("5 dance node1", "unknown command 'dance node1'"),
        ("5 unpase node1", "did you mean 'unpause'"),
        ("5 cut-san", "'cut-san': expected cut-san NODE"),
        ("5 drop-outbound node9", "'drop-outbound node9': unknown name 'node9'"),
        ("5 drop-outbound node1\n6 heal drop-inbound node1", "no earlier line makes a cut"),
        ("with noise loud\n5 cancel", "invalid noise 'loud'"),
        ("5 cut node1", "'cut node1': expected cut HOST HOST"),
        ("5 kill node9", "unknown name 'node9'"),
        ("5 partition node1,node7 node2", "unknown name 'node7'"),
        ("5 migrate sql01 to node1", "unknown name 'sql01'"),
        ("5 quorum Most", "unknown name 'Most'"),
        ("5 heal node1 node2", "no earlier line makes a cut"),
        ("5 set SameSubnetDelay=soon", "invalid number 'soon'"),
        ("5 weight node1 few", "invalid number 'few'"),
        ("5 weight node1 ²", "invalid number '²'"),
        ("5 witness down", "has no witness"),
        ("nan kill node1", "0 to 3600 s"),
        ("with nodes 3000\n5 cancel", "nodes '3000': expected 1 to 16"),
        ("with mode Most\n5 cancel", "invalid mode 'Most'"),
        ("with coordinator-host node9\n5 cancel", "coordinator-host 'node9'"),
        ("with grace soon\n5 cancel", "grace period 'soon'"),
        ("with volumes many\n5 cancel", "volumes 'many'"),
        ("5 kill san", "unknown name 'san'"),
        ("5 redirect Volume1", "with volumes 1"),
        ("with volumes 1\n5 cut c1 san", "only nodes have paths to the SAN"),
    ],
)
def test_first_script_error_is_reported(text: str, fragment: str) -> None:
    assert fragment in str(find_error(parse(text)))


def test_valid_script_has_no_error() -> None:
    script = """
        with mode DiskOnly
        0 vm sql01 on node1
        1 add node4
        5 partition node1,node2 node3,c1
        9 heal node1,node2 node3,c1
        9 cut-witness node4
        10 heal cut-witness node4
        11 witness down
        S6 kill coordinator
    """
    assert find_error(parse(script)) is None


@pytest.mark.parametrize("text", ["kill", "soon kill node1", "with nodes"])
def test_malformed_line_is_a_parse_error(text: str) -> None:
    with pytest.raises(ValueError, match=r"incomplete line|invalid time|missing value"):
        parse(text)


def test_long_number_is_a_parse_error() -> None:
    with pytest.raises(ValueError, match="at most 300 digits"):
        parse(f"with nodes {'1' * 5000}")


def test_error_quotes_only_the_ends_of_a_long_line() -> None:
    with pytest.raises(
        ValueError, match=r"^incomplete line 'x+\.\.\.x+': expected a time"
    ) as error:
        parse("x" * 200_000)

    assert len(str(error.value)) < 1100


def test_docs_list_every_script_command() -> None:
    text = LANGUAGE.read_text()

    assert [words for words in COMMANDS if f"`{words}`" not in text] == []

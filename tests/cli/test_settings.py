import pytest

from cli.errors import UsageError
from cli.settings import parse_settings


def test_decimal_values_become_integers_and_others_stay_strings() -> None:
    assert parse_settings(["A=5", "B=-1", "C=five", "D=", "E=a=b", "F=0x5"]) == {
        **{"A": 5, "B": -1, "C": "five", "D": "", "E": "a=b", "F": "0x5"},
    }


def test_a_description_is_a_text_even_if_it_looks_like_a_number() -> None:
    assert parse_settings(["Description=7", "Name=2026"]) == {"Description": "7", "Name": "2026"}


def test_names_are_separated_by_commas_and_a_list_may_be_empty() -> None:
    words = ["PreferredOwners=node1, node2,", "PossibleOwners=", "Threshold=1"]

    assert parse_settings(words, ("preferredowners", "PossibleOwners")) == {
        "PreferredOwners": ["node1", "node2"],
        "PossibleOwners": [],
        "Threshold": 1,
    }


@pytest.mark.parametrize("word", ["SameSubnetDelay", "=5", ""])
def test_malformed_assignment_is_rejected(word: str) -> None:
    with pytest.raises(UsageError, match="expected NAME=VALUE"):
        parse_settings(["A=1", word])


def test_duplicate_name_is_rejected() -> None:
    with pytest.raises(UsageError, match="twice"):
        parse_settings(["SameSubnetDelay=500", "samesubnetdelay=600"])

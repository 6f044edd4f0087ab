"""Suggestions for mistyped names."""

import pytest

from protocol.suggestions import closest_match, unknown_name_message

NODES = ("node1", "node2", "Node10")


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        *(("nodee1", "node1"), ("NODE1", "node1"), ("node-10", "Node10")),
        *(("node9", None), ("backup", None), ("", None)),
    ],
)
def test_closest_match_is_returned_unless_ambiguous_or_distant(
    typed: str, meant: str | None
) -> None:
    assert closest_match(typed, NODES) == meant


def test_unknown_name_message_gives_suggestion_or_fallback_advice() -> None:
    assert unknown_name_message("node", "nodee1", NODES, "list them") == (
        "There is no node 'nodee1': did you mean 'node1'?"
    )
    assert (
        unknown_name_message("node", "backup", NODES, "list them")
        == "There is no node 'backup': list them."
    )

"""`hvlab why`: causes ranked by share, with evidence from the records."""

from typing import Any

import pytest

from cli.errors import EXIT_FAILED, EXIT_OK
from tests.cli.fake_api import FakeApi, error
from tests.cli.invocation import call


def cause(share: float | None, sentence: str, *evidence: dict[str, Any]) -> dict[str, Any]:
    seconds = None if share is None else share * 10
    fields = {"code": "c", "message": sentence, "seconds": seconds, "share": share}
    return {**fields, "evidence": list(evidence)}


REMOVED = {"text": "Node node1 was removed.", "at": 1700000000.0, "event": 1135}
WHY = {
    "vm": "sql01",
    "attempt": 7,
    "message": "Migration 7 of sql01 from node1 to node2 failed; an operator asked for it.",
    "answers": [
        {
            "about": "outcome",
            "message": "It failed.",
            "seconds": None,
            "causes": [cause(None, "The target was lost.", REMOVED)],
            "unrecorded": [],
        },
        {
            "about": "total",
            "message": "It took 10.0 s.",
            "seconds": 10.0,
            "causes": [
                cause(0.9, "The guest went on writing."),
                cause(0.09, "node2 made room."),
                cause(0.006, "The two nodes connected."),
                cause(0.004, "Both nodes cleaned up."),
            ],
            "unrecorded": ["What else used the wire nobody recorded."],
        },
    ],
}


@pytest.mark.parametrize(("name", "asked"), [("7", "/attempts/7/why"), ("sql01", "/vms/sql01/why")])
def test_numeric_argument_selects_an_attempt_and_any_other_a_vm(
    api: FakeApi, name: str, asked: str
) -> None:
    api.respond(f"GET {asked}", (200, WHY))

    result = call(api.url, "why", name, "--json")

    assert (result.code, result.data, result.err) == (EXIT_OK, WHY, "")


def test_output_shows_shares_times_and_evidence_and_merges_small_causes(api: FakeApi) -> None:
    api.respond("GET /attempts/7/why", (200, WHY))

    lines = call(api.url, "why", "7").out.splitlines()

    assert lines[0] == WHY["message"]
    assert lines[2:4] == ["It failed.", "  The target was lost."]
    assert lines[4].endswith(":20.000 Node node1 was removed. (1135)")
    assert lines[6:] == [
        "It took 10.0 s.",
        " 90 %     9.0 s  The guest went on writing.",
        "  9 %    900 ms  node2 made room.",
        "         100 ms  Other causes, each below 1 %.",
        "  What else used the wire nobody recorded.",
    ]


def test_unknown_vm_is_a_one_line_error(api: FakeApi) -> None:
    sentence = "There is no VM 'ghost': name one that exists."
    api.respond("GET /vms/ghost/why", (404, error("unknown-vm", sentence)))

    result = call(api.url, "why", "ghost")

    assert (result.code, result.err) == (EXIT_FAILED, f"hvlab: {sentence}\n")

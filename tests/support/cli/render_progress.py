"""Shared set-up for tests of `cli/render/progress.py`."""

from typing import Any


def attempt(**fields: Any) -> dict[str, Any]:
    row = {
        "attempt": 1,
        "vm": "sql01",
        "source": "node1",
        "target": "node2",
        "outcome": None,
        "ended_at": None,
        "rounds": [],
    }
    decision = {None: "open", "completed": "committed"}.get(fields.get("outcome"), "aborted")
    return {**row, "decision": decision, **fields}


def live(step: str, sent: int = 0, round_no: int = 0) -> dict[str, Any]:
    return {
        "step": step,
        "round": round_no,
        "pages_sent": sent,
        "pages_total": 1000,
        "fraction": sent / 2000,
        "seconds": 0.5,
    }

"""Shared set-up for tests of `cli/render/tables.py`."""

import io
from typing import Any

import rich.console

from cli.session import Renderables

RECORD: dict[str, Any] = {
    "attempt": 3,
    "vm": "sql01",
    "source": "node1",
    "target": "node2",
    "network": "migration",
    "outcome": "completed",
    "reason": "The rest fits into the allowed downtime.",
    "total_s": 1.25,
    "blackout_s": 0.015,
    "blackout": {"pause": 0.001, "last pages": 0.0105, "commit": 0.0035},
    "rounds": [
        {
            "round": 0,
            "phase": "pre-copy",
            "dirty_bytes_per_s": 83886080.0,
            "pages": 262144,
            "zero_pages": 1024,
            "wire_bytes": 1069547520,
            "seconds": 0.8,
            "dirty_pages_at_end": 16384,
        }
    ],
    "wire_bytes": 1069547520,
    "goodput_bytes_per_s": 1342177280.0,
    "verified": True,
    "predicted": None,
}


def printed(parts: Renderables) -> str:
    out = io.StringIO()
    console = rich.console.Console(file=out, width=80)
    for part in parts:
        console.print(part, markup=False, soft_wrap=isinstance(part, str))
    return out.getvalue()

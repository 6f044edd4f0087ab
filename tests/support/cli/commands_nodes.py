"""Shared set-up for tests of nodes in `tests/cli/commands`."""

from typing import Any


def node(**fields: Any) -> dict[str, Any]:
    return {
        **{"name": "node1", "state": "Up", "votes": 1, "weight": 1, "id": 1, "vms": ["sql01"]},
        **{"connected": True, "stopped": False, "paused": False, "draining": False},
        **{"memory_bytes": 2**32, "memory_free_bytes": 2**31, "lease_s": 4.2},
        "joined": True,
        "addresses": {"csv": "127.1.0.1"},
        "routes": [{"node": "node2", "network": "csv", "up": False}],
        **fields,
    }

"""Migrate all VMs off a node: `HVLAB_API=http://... python evacuate.py node1`."""

import json
import os
import sys
import time
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen


def call_api(path: str, body: dict[str, Any] | None = None) -> Any:
    content = None if body is None else json.dumps(body).encode()
    headers = {"Content-Type": "application/json"}
    with urlopen(Request(f"{os.environ['HVLAB_API']}/api/v1{path}", content, headers)) as response:
        return json.load(response)


def migrate(vm: str, target: str) -> bool:
    """Live-migrate the VM, and return whether it succeeded."""
    try:
        attempt = call_api(f"/vms/{vm}/migrate", {"to": target})["attempt"]
    except HTTPError as refusal:
        print(f"cannot migrate {vm} to {target}: {json.load(refusal)['error']['message']}")
        return False
    while (record := call_api(f"/attempts/{attempt}"))["ended_at"] is None:
        time.sleep(0.1)
    print(f"{vm} to {target}: {record['outcome']}. {record['reason']}")
    return record["outcome"] == "completed"


def evacuate(node: str) -> bool:
    """Move each VM to the first other node that accepts it. Return whether all have moved."""
    nodes = call_api("/nodes")
    others = [row["name"] for row in nodes if row["state"] == "Up" and row["name"] != node]
    vms = [row["name"] for row in call_api("/vms") if row["node"] == node]
    return all([any(migrate(vm, other) for other in others) for vm in vms])


if __name__ == "__main__":
    sys.exit(0 if evacuate(sys.argv[1]) else 1)

"""The lab for the bad-input tests, and the state that bad input must not change."""

import contextlib
import http.client
import json
import math
from typing import Any
from urllib.parse import urlsplit

from lab.process.home import LabRecord
from lab.process.procfs import is_running, machine_memory_bytes
from protocol.names import PAGE_BYTES
from tests.live.cli import Cli
from tests.support.polling import attempts

MACHINE_BYTES = machine_memory_bytes() // PAGE_BYTES * PAGE_BYTES
TOPOLOGY = f"""\
name: bad
timing: {{delay: 250ms, threshold: 5}}
networks:
  management: {{subnet: 10.0.1.0/24, gateway: true}}
  migration: {{subnet: 10.0.2.0/24}}
nodes:
  node1: {{memory: 1GiB}}
  node2: {{memory: 1GiB}}
  node3: {{memory: 1GiB}}
  node4: {{memory: {MACHINE_BYTES}}}
vms:
  sql01: {{memory: 16MiB, node: node1, fill: zero, workload: "hotspot:rate=1MB/s"}}
"""
ANSWERED_WITHIN_S = 10.0
SETTLED_WITHIN_S = 5.0


class BadInputLab(Cli):
    """The lab shared by the bad-input tests."""

    @property
    def record(self) -> LabRecord:
        return self.home.lab("bad")

    def address(self, node: str, network: str = "migration") -> str:
        return self.record.node(node).addresses[network]

    def control(self) -> tuple[str, int]:
        host, _, port = self.record.coordinators[0].control[0].rpartition(":")
        return host, int(port)

    def ask(
        self, method: str, path: str, body: Any = None, **headers: str
    ) -> tuple[int, dict[str, Any]]:
        """Send a raw request, without any client-side validation or correction."""
        where = urlsplit(self.record.api)
        assert where.hostname is not None
        link = http.client.HTTPConnection(where.hostname, where.port, timeout=ANSWERED_WITHIN_S)
        content = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        if content is not None:
            named = {"Content-Type": "application/json", **named}
        with contextlib.closing(link):
            link.request(method, f"/api/v1{path}", content, named)
            answer = link.getresponse()
            data: dict[str, Any] = json.loads(answer.read())
            return answer.status, data

    def get(self, path: str) -> Any:
        return self.ask("GET", path)[1]

    def snapshot(self) -> dict[str, Any]:
        """Return a snapshot of the state that bad input must not change."""
        # Reporting the senders of bad input is the one change that is expected.
        status = {**self.get("/status"), "waiting": None, "rejected_by_nodes": None}
        steady = ("name", "state", "node", "epoch", "memory_bytes", "workload", "wish", "attempt")
        vms = [{key: vm[key] for key in steady} for vm in self.get("/vms")]
        record = self.record
        return {
            "status": status,
            "vms": vms,
            "pids": sorted(process.pid for process in record.processes if is_running(process)),
            "labs": sorted(child.name for child in (self.home.root / "labs").iterdir()),
            "octets": sorted(mark.name for mark in (self.home.root / "octets").iterdir()),
            "memory": sorted(path.name for path in record.state_dir.glob("nodes/*/vms/*")),
        }

    def steady(self) -> dict[str, Any]:
        """Return the snapshot once the view has committed and the heartbeats show no failure."""
        for _ in attempts(math.inf):
            now = self.snapshot()
            status = now["status"]
            down = {node["name"] for node in status["nodes"] if node["state"] == "Down"}
            are_networks_up = all(
                network["state"] == "Up" and not network["failed_interfaces"]
                for network in status["networks"]
            )
            view = status["view"]
            if are_networks_up and view["committed"] and down.isdisjoint(view["members"]):
                return now

    def settled(self, before: dict[str, Any]) -> dict[str, Any]:
        """Return the snapshot once it equals `before`, or the latest one after a timeout.

        On a busy machine a late heartbeat changes a network's state until the next one. Damage
        from bad input would persist, because views, terms and epochs never decrease.
        """
        for _ in attempts(SETTLED_WITHIN_S):
            if (now := self.snapshot()) == before:
                break
        return now

    def until_node(self, node: str, state: str) -> None:
        """Follow the event stream until the node reaches the state."""
        where = urlsplit(self.record.api)
        assert where.hostname is not None
        link = http.client.HTTPConnection(where.hostname, where.port, timeout=ANSWERED_WITHIN_S)
        with contextlib.closing(link):
            link.request("GET", "/api/v1/events")
            for line in link.getresponse():
                if not line.startswith(b"data:"):
                    continue
                rows = json.loads(line[5:]).get("nodes", ())
                if (node, state) in [(row["name"], row["state"]) for row in rows]:
                    return
        raise AssertionError(f"{node} did not become {state}")

    def tracebacks(self) -> list[str]:
        logs = sorted((self.record.state_dir / "logs").glob("*.log"))
        return [log.name for log in logs if "Traceback" in log.read_text(errors="replace")]


def short(value: object) -> str:
    """Return a short id for a test case."""
    return str(value)[:40]


def one_line_error(said: str) -> str:
    assert said.startswith("hvlab: "), said
    assert said.count("\n") == 1, said
    assert said.endswith("\n")
    assert "Traceback" not in said
    return said

"""A topology's links reach `network show`, `status` and the first estimate."""

import pytest

from tests.compatibility.live.batch import batch
from tests.compatibility.live.tours import up

TOPOLOGY = """\
name: shaped
timing: {delay: 500ms, threshold: 10}
networks:
  csv: {subnet: 10.0.1.0/24, metric: 900}
  lan:
    subnet: 10.0.2.0/24
    rate: 100Mbit/s
    delay: 1ms
    classes: {heartbeat: {priority: 7}, migration: {maximum: 80%}}
nodes: {node1: {}, node2: {}, node3: {}}
vms: {a: {node: node1, memory: 4MiB, fill: random}}
"""


def test_links_counters_and_a_failed_interface_are_reported(tmp_path, failure_logs):
    failure_logs.append(tmp_path)
    with batch(tmp_path) as cli:
        up(cli, tmp_path, TOPOLOGY)
        estimate = cli.run("estimate a --to node2 --policy downtime --window 100ms")
        cli.run("migrate a --to node2")
        cli.run("fault slow node2 --network lan --rate 10Mbit/s")
        lan = cli.run("network show lan")
        csv = cli.run("network show csv")
        cli.run("fault cut node3 --network lan")
        failed = {"node3": "Failed"}
        cli.until("status", lambda status: status["networks"][1]["failed_interfaces"] == failed)
        cli.run("fault pause node1")
        not_healed, _ = cli.ask("fault heal node1 --network csv")

    assert estimate["wire_bytes_per_s"]["likely"] == pytest.approx(9.56e6, rel=0.01)
    assert lan["links"]["default"]["delay_s"] == 0.001
    assert lan["traffic"]["classes"]["migration"]["sent_bytes"] == pytest.approx(4 << 20, rel=0.1)
    assert lan["traffic"]["classes"]["heartbeat"]["dropped_packets"] == 0
    assert "limited to 10Mbit/s" in lan["traffic"]["faults"][0]
    assert csv["traffic"]["faults"] == []
    assert not_healed == 1
    assert csv["links"] is None
    assert csv["traffic"]["classes"] is None

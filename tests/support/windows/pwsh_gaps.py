"""Shared set-up for tests of gaps in `tests/windows/pwsh/io`."""


def describe_lab(api, *, strict):
    setup = {"member": True, "failover_clustering": True, "remote_management": {"PowerShell": True}}
    nodes = [{"node": name, "strict": strict, **setup} for name in ("node1", "node2")]
    api.respond("GET /installations", (200, nodes))
    api.respond("GET /clusters", (200, [{"name": "C1", "nodes": [{"name": "node1"}]}]))

"""Makes a fake API answer as a cluster that has settled."""

from tests.support.cli.commands_nodes import node
from tests.support.cli.render_quorum import quorum


def answer_as_settled(api, name="node1", prefix=""):
    status = {"cluster": "lab", "state": "Running", "leader": "coordinator"}
    api.respond(f"GET {prefix}/status/summary", (200, status))
    api.respond(f"GET {prefix}/nodes", (200, [node(name=name)]))
    api.respond(f"GET {prefix}/quorum", (200, quorum()))
    api.respond(f"GET {prefix}/vms", (200, []))

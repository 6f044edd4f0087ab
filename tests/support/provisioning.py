"""Provisions a simulated cluster, and reads its configuration."""

import json

from cli.io.client import Client
from cli.paths import path
from lab.topology.topology import parse_topology
from lab.verify.simulation.topology.api import run_client
from lab.verify.simulation.topology.cluster import TopologyCluster
from tests.compatibility.pins import leaves

LISTS = """cluster/properties quorum nodes switches networks migration-networks disks volumes vhds
vms groups resources sites affinity-rules group-sets"""
HISTORY = ("_at", "_s", ".epoch", ".guid", ".steps", ".revision", ".index")
"""The ends of the keys whose values depend on when things happened."""


class Interrupted(Exception):
    pass


class InterruptingClient(Client):
    """Loses the answer to every request that it sends for the first time."""

    def __init__(self, api):
        self._api = api
        self.sent = set()

    async def _request(self, method, route, **options):
        answer = await self._api._request(method, route, **options)
        request = (method, route, json.dumps(options, default=str))
        if request not in self.sent:
            self.sent.add(request)
            raise Interrupted
        return answer


def provisioned(text, work):
    """Return the facts about a cluster once `work(cluster, provisioner)` has run."""
    cluster = TopologyCluster(0, parse_topology(text))
    cluster.start_programs()
    facts = {}

    async def provision_and_read(api):
        await work(cluster, cluster.provisioner(api))
        cluster.run(30.0)
        for route in LISTS.split():
            facts[route] = await api.get(path(*route.split("/")))

    run_client(cluster, provision_and_read)
    return facts


def lasting(facts):
    return {leaf for leaf in leaves(facts) if not leaf.partition(" = ")[0].endswith(HISTORY)}

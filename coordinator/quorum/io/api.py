"""Routes and handlers for the quorum."""

from functools import partial

from coordinator.io.api.core_client import CoreClient, is_success
from coordinator.io.api.route import CONFLICT, OK, Call, Reply, route
from coordinator.quorum.force import ForceQuorum
from coordinator.quorum.io.schemas import ForceBody, QuorumBody, QuorumInFull, WeightBody
from coordinator.quorum.io.witnesses import ask_with_witness
from coordinator.quorum.reconfigure import SetQuorum, SetWeight
from protocol.api.quorum import have_votes_settled
from protocol.names import NodeName


class QuorumHandlers:
    def __init__(self, core: CoreClient) -> None:
        self._core = core

    @route("GET", "/quorum", QuorumInFull)
    async def quorum(self, call: Call) -> Reply:
        """Get the voters, vote counts and failure tolerance."""
        return Reply(OK, self._core.snapshot.quorum)

    @route("PUT", "/quorum", QuorumInFull, body=QuorumBody, errors=(CONFLICT,))
    async def set_quorum(self, call: Call) -> Reply:
        """Change the quorum mode and witness online."""
        body: QuorumBody = call.body
        reply = await ask_with_witness(self._core, body.witness, partial(SetQuorum, body.mode), OK)
        return await self._settled_quorum() if is_success(reply) else reply

    @route("POST", "/quorum/force", QuorumInFull, body=ForceBody)
    async def force_quorum(self, call: Call) -> Reply:
        """Force the cluster to run on the given nodes without quorum."""
        body: ForceBody = call.body
        request = ForceQuorum(
            tuple(map(NodeName, body.nodes)), body.confirm, body.ignore_persistent_state
        )
        reply = await self._core.ask(request, OK)
        return Reply(OK, self._core.snapshot.quorum) if is_success(reply) else reply

    @route("PATCH", "/nodes/{node}", QuorumInFull, body=WeightBody)
    async def weigh_node(self, call: Call) -> Reply:
        """Remove or restore a node's vote."""
        request = SetWeight(NodeName(call.path_params["node"]), call.body.weight)
        reply = await self._core.ask(request, OK)
        return await self._settled_quorum() if is_success(reply) else reply

    async def _settled_quorum(self) -> Reply:
        await self._core.wait_until(lambda now: have_votes_settled(now.quorum))
        return Reply(OK, self._core.snapshot.quorum)
